/*
 * The lease guard: ends a PostgreSQL server whose lease has run out.
 *
 * The agent beside the server writes into a small file until when the server may accept writes. This program reads it
 * again every second, for a store may grant less time than before, and kills the server at that moment. It needs nobody:
 * not the agent (which may be dead, stopped or too busy), not the store, not the network, not the disk.
 *
 * It is freestanding on purpose, without a C library: the whole program is a few pages of memory, starts in a
 * millisecond, and runs on every Linux of its architecture.
 *
 *   guard FILE
 *   guard --peer < FILE    for the peer lease of fast failover: suspends the server first, see guard_peer_lease
 *   guard --echo ...       renews that lease against one voter's PostgreSQL, see send_echoes
 *   guard --clock          prints CLOCK_BOOTTIME and CLOCK_MONOTONIC in microseconds, see print_clocks
 *
 * Exit codes: 0 the file says that there is nothing to guard any more (or a newer guard took over); 1 the file cannot
 * be used; 2 wrong usage; 3 the server was killed. A kill that fails ends nothing: it is repeated.
 */

/* Set by build.sh, so that a test can tell an outdated binary without a compiler. */
__attribute__((used)) static const char source_sum[] = SOURCE_SUM;

typedef unsigned char u8;
typedef unsigned int u32;
typedef unsigned long u64;
typedef long i64;

/* The record in the file, 56 bytes, native byte order; src/fence/lease-file.ts writes it with one write. */
struct record {
    u32 magic;
    u32 generation;    /* each new guard gets a higher one; an older guard retires when it sees that */
    u64 deadline_ms;   /* CLOCK_BOOTTIME, which goes on while the machine sleeps; 0: nothing to guard */
    u32 pid;           /* of the postmaster */
    u32 kill_after_ms; /* of a peer lease: how long the server may stay suspended; else 0 */
    u64 start_ticks;   /* field 22 of /proc/PID/stat: the process, not the number */
    u64 sequence;
    u64 written_ms;    /* for people */
    u64 check;         /* exclusive or of the words before */
};

#define MAGIC 0x4752544du /* "MTRG" */
#define PEER_MAGIC 0x5052544du /* "MTRP" */

/* Behind the record, 32 bytes: what this program did, for the next agent to tell. src/fence/strike.ts reads it. */
struct strike {
    u32 magic;
    u32 generation;
    u64 at_ms;         /* CLOCK_REALTIME */
    u32 pid;           /* of the postmaster */
    u32 reserved;
    u64 check;         /* exclusive or of the words before */
};

#define STRIKE_MAGIC 0x5352544du /* "MTRS" */

#if defined(__x86_64__)
enum { SYS_read = 0, SYS_write = 1, SYS_close = 3, SYS_fstat = 5, SYS_geteuid = 107, SYS_pread = 17, SYS_pwrite = 18, SYS_nanosleep = 35, SYS_getpid = 39, SYS_exit = 231,
       SYS_kill = 62, SYS_openat = 257, SYS_getdents64 = 217, SYS_clock_gettime = 228, SYS_timerfd_create = 283,
       SYS_timerfd_settime = 286, SYS_mlockall = 151, SYS_rt_sigaction = 13, SYS_prctl = 157, SYS_sched_setscheduler = 144 };

/* What fstat fills in; only the beginning is looked at. */
struct facts { u64 dev, ino, links; u32 mode, uid; u64 rest[14]; };

static i64 call(i64 n, i64 a, i64 b, i64 c, i64 d)
{
    i64 r;
    register i64 r10 __asm__("r10") = d;
    __asm__ volatile("syscall" : "=a"(r) : "a"(n), "D"(a), "S"(b), "d"(c), "r"(r10) : "rcx", "r11", "memory");
    return r;
}

__asm__(".globl _start\n_start:\n xor %ebp,%ebp\n mov %rsp,%rdi\n and $-16,%rsp\n call begin\n");
#elif defined(__aarch64__)
enum { SYS_read = 63, SYS_write = 64, SYS_close = 57, SYS_fstat = 80, SYS_geteuid = 175, SYS_pread = 67, SYS_pwrite = 68, SYS_nanosleep = 101, SYS_getpid = 172, SYS_exit = 94,
       SYS_kill = 129, SYS_openat = 56, SYS_getdents64 = 61, SYS_clock_gettime = 113, SYS_timerfd_create = 85,
       SYS_timerfd_settime = 86, SYS_mlockall = 230, SYS_rt_sigaction = 134, SYS_prctl = 167, SYS_sched_setscheduler = 119 };

struct facts { u64 dev, ino; u32 mode, links, uid, gid; u64 rest[12]; };

static i64 call(i64 n, i64 a, i64 b, i64 c, i64 d)
{
    register i64 x8 __asm__("x8") = n;
    register i64 x0 __asm__("x0") = a;
    register i64 x1 __asm__("x1") = b;
    register i64 x2 __asm__("x2") = c;
    register i64 x3 __asm__("x3") = d;
    __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3) : "memory");
    return x0;
}

__asm__(".globl _start\n_start:\n mov x29, xzr\n mov x0, sp\n bl begin\n");
#else
#error "no system calls known for this architecture"
#endif

#define AT_FDCWD (-100)
#define O_RDONLY 0
#define O_RDWR 2
#define O_NONBLOCK 04000
#define O_CLOEXEC 02000000
#if defined(__aarch64__)
#define O_DIRECTORY 040000
#define O_NOFOLLOW 0100000
#else
#define O_DIRECTORY 0200000
#define O_NOFOLLOW 0400000
#endif
#define S_IFMT 0170000
#define S_IFREG 0100000
#define CLOCK_REALTIME 0
#define CLOCK_MONOTONIC 1
#define CLOCK_BOOTTIME 7
#define TFD_TIMER_ABSTIME 1
#define SIGKILL 9
#define SIGCONT 18
#define SIGSTOP 19
#define EINTR 4
#define ESRCH 3
#define ENOMEM 12
#define ENFILE 23
#define EMFILE 24

struct timespec { i64 sec; i64 nsec; };
struct itimerspec { struct timespec interval; struct timespec value; };

static i64 length(const char *s)
{
    i64 n = 0;
    while (s[n]) n++;
    return n;
}

static void say(const char *s) { call(SYS_write, 2, (i64)s, length(s), 0); }

static void end(int code)
{
    call(SYS_exit, code, 0, 0, 0);
    for (;;) ;
}

/* The compiler may ask for these two. */
void *memset(void *to, int byte, u64 n)
{
    u8 *p = to;
    while (n--) *p++ = (u8)byte;
    return to;
}

void *memcpy(void *to, const void *from, u64 n)
{
    u8 *p = to;
    const u8 *q = from;
    while (n--) *p++ = *q++;
    return to;
}

static u64 clock_us(int clock)
{
    struct timespec t;
    call(SYS_clock_gettime, clock, (i64)&t, 0, 0);
    return (u64)t.sec * 1000000 + (u64)t.nsec / 1000;
}

static u64 clock_ms(int clock) { return clock_us(clock) / 1000; }

/* Reads the record; a torn or damaged one is read again for a moment, then the caller goes on with what it knew. */
static int read_record(int fd, u32 magic, struct record *into)
{
    int try;
    for (try = 0; try < 5; try++) {
        struct record r;
        struct timespec pause = { 0, 1000000 };
        u64 *words = (u64 *)&r, check = 0;
        unsigned i;
        if (call(SYS_pread, fd, (i64)&r, sizeof r, 0) == sizeof r) {
            for (i = 0; i < sizeof r / 8 - 1; i++) check ^= words[i];
            if (r.magic == magic && check == r.check) {
                *into = r;
                return 1;
            }
        }
        call(SYS_nanosleep, (i64)&pause, 0, 0, 0);
    }
    return 0;
}

static void append_number(char *to, u64 n)
{
    char digits[24];
    int k = 0;
    i64 at = length(to);
    do { digits[k++] = (char)('0' + n % 10); n /= 10; } while (n);
    while (k) to[at++] = digits[--k];
    to[at] = 0;
}

static void append(char *to, const char *s)
{
    i64 at = length(to);
    while (*s) to[at++] = *s++;
    to[at] = 0;
}

/* Set when /proc could not be read for want of memory or descriptors: a process that was not found may still run. */
static int was_blind;

static i64 noting_shortage(i64 result)
{
    if (result == -ENOMEM || result == -ENFILE || result == -EMFILE) was_blind = 1;
    return result;
}

/* Whether the process that was looked at last has exited, and only waits for its parent. */
static int was_zombie;

/* Parent and start time of a process, from /proc/PID/stat. 0: none was found. */
static int process_facts(u64 pid, u64 *parent, u64 *start_ticks)
{
    char path[64] = "/proc/", text[1024];
    i64 fd, n, i, field;
    append_number(path, pid);
    append(path, "/stat");
    fd = noting_shortage(call(SYS_openat, AT_FDCWD, (i64)path, O_RDONLY | O_CLOEXEC, 0));
    if (fd < 0) return 0;
    n = noting_shortage(call(SYS_read, fd, (i64)text, sizeof text - 1, 0));
    call(SYS_close, fd, 0, 0, 0);
    if (n <= 0) return 0;
    text[n] = 0;
    /* The name in parentheses may hold anything, so count from the last one: what follows is field 3. */
    for (i = n - 1; i > 0 && text[i] != ')'; i--) ;
    if (i == 0) return 0;
    i += 2;
    was_zombie = i < n && text[i] == 'Z';
    *parent = *start_ticks = 0;
    for (field = 3; i < n && field <= 22; field++) {
        u64 value = 0;
        while (i < n && text[i] != ' ' && text[i] != '\n') {
            if (text[i] >= '0' && text[i] <= '9') value = value * 10 + (u64)(text[i] - '0');
            i++;
        }
        i++;
        if (field == 4) *parent = value;
        if (field == 22) *start_ticks = value;
    }
    return field > 22;
}

struct dirent64 { u64 ino; i64 off; unsigned short reclen; u8 type; char name[]; };

/* Signals every child of the postmaster. @returns how many there were */
static int signal_children(u64 postmaster, int signal)
{
    static char buffer[8192];
    int count = 0;
    i64 dir = noting_shortage(call(SYS_openat, AT_FDCWD, (i64)"/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0)), n;
    if (dir < 0) return 0;
    while ((n = noting_shortage(call(SYS_getdents64, dir, (i64)buffer, sizeof buffer, 0))) > 0) {
        i64 at = 0;
        while (at < n) {
            struct dirent64 *entry = (struct dirent64 *)(buffer + at);
            u64 pid = 0, parent, ticks;
            const char *c = entry->name;
            for (; *c >= '0' && *c <= '9'; c++) pid = pid * 10 + (u64)(*c - '0');
            if (*c == 0 && pid > 1 && process_facts(pid, &parent, &ticks) && parent == postmaster) {
                if (call(SYS_kill, (i64)pid, signal, 0, 0) == 0) count++;
            }
            at += entry->reclen;
        }
    }
    call(SYS_close, dir, 0, 0, 0);
    return count;
}

enum presence { GONE, RUNS, UNKNOWN };

static enum presence find_server(const struct record *r)
{
    u64 parent, ticks;
    was_blind = 0;
    if (r->pid > 1 && process_facts(r->pid, &parent, &ticks) && ticks == r->start_ticks) return RUNS;
    return was_blind ? UNKNOWN : GONE;
}

#define RETRY_MS 20

static void pause_before_retry(void)
{
    struct timespec pause = { 0, RETRY_MS * 1000000 };
    call(SYS_nanosleep, (i64)&pause, 0, 0, 0);
}

static void note_failed_kill(const struct record *r)
{
    static int is_said;
    /* The agent or another guard may have been faster. */
    if (find_server(r) == GONE) return;
    if (!is_said) say("guard: PostgreSQL cannot be killed, and the guard keeps trying\n");
    is_said = 1;
    pause_before_retry();
}

/*
 * Stopped first, so that it starts no more backends; then every backend, busy or not; the postmaster last, so that
 * nothing is orphaned before it is found. A process that has got SIGKILL runs no more code, however long it takes to end.
 * @returns 0: it has failed and changed nothing, so a renewal may still save the server
 */
static int kill_server(const struct record *r)
{
    enum presence server;
    if (find_server(r) != RUNS || call(SYS_kill, r->pid, SIGSTOP, 0, 0) != 0) {
        note_failed_kill(r);
        return 0;
    }
    while ((server = find_server(r)) != GONE) {
        int round;
        if (server == RUNS) {
            for (round = 0; round < 3 && signal_children(r->pid, SIGKILL) > 0; round++) ;
            if (!was_blind && find_server(r) == RUNS && call(SYS_kill, r->pid, SIGKILL, 0, 0) == 0) break;
        }
        note_failed_kill(r);
    }
    return 1;
}

/* After the deed, and without a care whether it succeeds. */
static void leave_mark(int fd, const struct record *r)
{
    struct strike mark = { STRIKE_MAGIC, r->generation, clock_ms(CLOCK_REALTIME), r->pid, 0, 0 };
    u64 *words = (u64 *)&mark;
    unsigned i;
    for (i = 0; i < sizeof mark / 8 - 1; i++) mark.check ^= words[i];
    call(SYS_pwrite, fd, (i64)&mark, sizeof mark, sizeof(struct record));
}

static void sleep_until(int timer, u64 ms)
{
    struct itimerspec when = { { 0, 0 }, { (i64)(ms / 1000), (i64)(ms % 1000) * 1000000 } };
    u64 expirations;
    if (when.value.sec == 0 && when.value.nsec == 0) when.value.nsec = 1;
    call(SYS_timerfd_settime, timer, TFD_TIMER_ABSTIME, (i64)&when, 0);
    while (call(SYS_read, timer, (i64)&expirations, sizeof expirations, 0) == -EINTR) ;
}

/* A lease may become shorter: `ttl` is lowered, a server of the store grants less. Even then seconds of it are left. */
#define LOOK_MS 1000

/* Signals for the agent's process group, a closed terminal or a user's Ctrl-C are not for the guard. */
static void ignore_signals(void)
{
    struct { u64 handler, flags, restorer, mask; } ignore = { 1, 0, 0, 0 };
    static const int signals[] = { 1, 2, 3, 13 };
    unsigned i;
    for (i = 0; i < sizeof signals / sizeof signals[0]; i++)
        call(SYS_rt_sigaction, signals[i], (i64)&ignore, 0, 8);
}

/*
 * Opens the lease file if nobody else can have written it: whoever can, decides how long this server takes writes.
 * src/files/own-file.ts asks for the same. A negative number: it is not to be believed, or not there.
 */
static i64 open_own(const char *path)
{
    struct facts found;
    i64 fd = call(SYS_openat, AT_FDCWD, (i64)path, O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0);
    if (fd < 0) return fd;
    if (call(SYS_fstat, fd, (i64)&found, 0, 0) == 0 && (found.mode & S_IFMT) == S_IFREG && found.links <= 1 &&
        found.uid == (u32)call(SYS_geteuid, 0, 0, 0, 0) && (found.mode & 022) == 0)
        return fd;
    say("guard: another user could have written the lease file\n");
    return -1;
}

/* Tells the agent that the guard watches. @returns its timer */
static i64 get_ready(void)
{
    i64 timer = call(SYS_timerfd_create, CLOCK_BOOTTIME, 02000000, 0, 0);
    if (timer < 0) {
        say("guard: no timer\n");
        end(1);
    }
    call(SYS_mlockall, 3, 0, 0, 0); /* as far as allowed: a guard that has to be read from disk may come too late */
    call(SYS_write, 1, (i64)"ready\n", 6, 0);
    return timer;
}

static void guard(const char *path)
{
    struct record now;
    u32 generation;
    i64 timer, fd = open_own(path);
    if (fd < 0 || !read_record((int)fd, MAGIC, &now)) {
        say("guard: the lease file cannot be read\n");
        end(1);
    }
    generation = now.generation;
    timer = get_ready();
    if (now.deadline_ms == 0) end(0);
    for (;;) {
        struct record next;
        u64 before = clock_ms(CLOCK_BOOTTIME);
        sleep_until((int)timer, now.deadline_ms < before + LOOK_MS ? now.deadline_ms : before + LOOK_MS);
        /* A file that cannot be read any more moves nothing: the moment that is known holds. */
        if (read_record((int)fd, MAGIC, &next)) {
            /* A newer guard takes over, unless it has another server. It may not be up yet: this one stays until its own moment. */
            int is_replaced = next.generation != generation && next.pid == now.pid && next.start_ticks == now.start_ticks;
            if (next.generation == generation) now = next;
            if (now.deadline_ms == 0) end(0);
            if (is_replaced && (next.deadline_ms == 0 || now.deadline_ms <= clock_ms(CLOCK_BOOTTIME))) end(0);
        }
        if (now.deadline_ms > clock_ms(CLOCK_BOOTTIME)) continue;
        if (find_server(&now) == GONE) end(0);
        if (!kill_server(&now)) continue;
        leave_mark((int)fd, &now);
        say("guard: the lease has run out, PostgreSQL was killed\n");
        end(3);
    }
}

/*
 * Behind the record of a peer lease: how many voters renew it, and three moments for each voter. src/fence/echoes.ts has the same layout.
 * Each word has one writer, and carries a check of its 48 bits. A word that is missing or damaged counts as 0, which gives no lease.
 */
#define NEEDED_AT 120
#define VOTERS_MAX 16
enum { ECHO_FROM, GRANTED_UNTIL, ECHOED_UNTIL };
#define WORD_AT(voter, word) (128 + 24 * (voter) + 8 * (word))

static u64 checked(u64 value) { return value | (value ^ value >> 16 ^ value >> 32) << 48; }

static u64 read_word(int fd, u64 at)
{
    int try;
    for (try = 0; try < 5; try++) {
        u64 word = 0, value;
        call(SYS_pread, fd, (i64)&word, sizeof word, (i64)at);
        value = word << 16 >> 16;
        if (word == checked(value)) return value;
    }
    return 0;
}

static u64 lease_from(int fd, u64 voter)
{
    u64 granted = read_word(fd, WORD_AT(voter, GRANTED_UNTIL)), echoed = read_word(fd, WORD_AT(voter, ECHOED_UNTIL));
    return granted > echoed ? granted : echoed;
}

/* The deadlines 0 and 1 are the agent's orders to resume and to kill the server. */
static int is_order(const struct record *r) { return r->deadline_ms <= 1; }

/* Moves the deadline to the last moment until which enough voters give a lease. */
static void count_echoes(struct record *r)
{
    u64 leases[VOTERS_MAX], needed = read_word(0, NEEDED_AT), i, k, lasting;
    if (needed == 0 || is_order(r)) return;
    for (i = 0; i < VOTERS_MAX; i++) leases[i] = lease_from(0, i);
    for (i = 0; i < VOTERS_MAX; i++) {
        for (k = lasting = 0; k < VOTERS_MAX; k++) lasting += leases[k] >= leases[i];
        if (lasting >= needed && leases[i] > r->deadline_ms) r->deadline_ms = leases[i];
    }
}

/* Each round stops the processes again: a backend may have been forked while the first round ran. */
#define SUSPENDED_LOOK_MS 100

/*
 * A peer lease is short, so a false alarm has to be cheap: at its deadline the server is only suspended. It is resumed when
 * the deadline moves or becomes 0, and killed kill_after_ms after the deadline. The agent has opened and checked the file.
 */
static void guard_peer_lease(void)
{
    struct record r;
    int timer, suspended;
    if (!read_record(0, PEER_MAGIC, &r)) {
        say("guard: the peer lease cannot be read\n");
        end(1);
    }
    timer = (int)get_ready();
    /* Started only to resume a server that another guard has suspended. */
    suspended = r.deadline_ms == 0;
    for (;;) {
        /* The clock first: a guard that was held up must not judge an old record by a new time. */
        u64 now = clock_ms(CLOCK_BOOTTIME);
        enum presence server;
        read_record(0, PEER_MAGIC, &r);
        if (r.deadline_ms <= now) count_echoes(&r);
        server = find_server(&r);
        if (server == GONE) end(0);
        if (server == UNKNOWN) {
            pause_before_retry();
        } else if (r.deadline_ms == 0 || r.deadline_ms > now) {
            if (suspended) {
                signal_children(r.pid, SIGCONT);
                call(SYS_kill, r.pid, SIGCONT, 0, 0);
            }
            suspended = 0;
            if (r.deadline_ms == 0) end(0);
            sleep_until(timer, r.deadline_ms);
        } else if (now - r.deadline_ms >= r.kill_after_ms) {
            if (!kill_server(&r)) continue;
            say("guard: the peer lease is lost, PostgreSQL was killed\n");
            end(3);
        } else {
            /* Silently: a full log pipe must not keep the guard from its next round. */
            call(SYS_kill, r.pid, SIGSTOP, 0, 0);
            signal_children(r.pid, SIGSTOP);
            suspended = 1;
            sleep_until(timer, now + SUSPENDED_LOOK_MS);
        }
    }
}

static u64 number(const char *text)
{
    u64 value = 0;
    for (; *text >= '0' && *text <= '9'; text++) value = value * 10 + (u64)(*text - '0');
    return value;
}

/* Whether psql's next line is this one. Behind a pooler another backend may answer, which the voter does not watch. */
static int is_answer(const char *expected)
{
    char got = 0;
    for (;; expected++) {
        if (call(SYS_read, 0, (i64)&got, 1, 0) != 1 || got != (*expected ? *expected : '\n')) return 0;
        if (!*expected) return 1;
    }
}

/*
 * guard --echo BACKEND VOTER INTERVAL_MS LEASE_MS GRACE_MS
 *
 * Standard input and output lead to a psql with a session on the voter's PostgreSQL, and descriptor 3 is the file of the peer lease. While the
 * agents exchange heartbeats, ECHO_FROM stays in the future and nothing is sent. This is a process of its own, so that nothing on the network
 * can hold up the one that suspends the server.
 *
 * Invariant: an answer counts only while this voter's lease still runs. Afterwards the voter may have consented to a failover.
 */
static void send_echoes(char **arguments)
{
    static const char statement[] = "SELECT pg_catalog.pg_backend_pid();\n";
    u64 voter = number(arguments[1]), interval = number(arguments[2]), lease = number(arguments[3]), grace = number(arguments[4]);
    int timer = (int)call(SYS_timerfd_create, CLOCK_BOOTTIME, O_CLOEXEC, 0, 0);
    if (timer < 0 || voter >= VOTERS_MAX) end(1);
    call(SYS_mlockall, 3, 0, 0, 0);
    for (;;) {
        struct record r;
        u64 now = clock_ms(CLOCK_BOOTTIME), from = read_word(3, WORD_AT(voter, ECHO_FROM)), until = checked(now + lease);
        if (!read_record(3, PEER_MAGIC, &r) || is_order(&r)) end(0);
        /* A stalled agent does not reap a postmaster that has died. */
        if (from <= now && (find_server(&r) == GONE || was_zombie)) end(0);
        if (from != 0 && from <= now && now <= from + grace && now < lease_from(3, voter)) {
            if (call(SYS_write, 1, (i64)statement, sizeof statement - 1, 0) != sizeof statement - 1 || !is_answer(arguments[0])) end(1);
            if (clock_ms(CLOCK_BOOTTIME) < lease_from(3, voter))
                call(SYS_pwrite, 3, (i64)&until, sizeof until, (i64)WORD_AT(voter, ECHOED_UNTIL));
        }
        sleep_until(timer, from > now ? from : now + interval);
    }
}

/*
 * For src/fence/guard-clock.ts. CLOCK_BOOTTIME is read first, so a delay between the two can only make deadlines early.
 * The pair with the least delay is printed.
 */
static void print_clocks(void)
{
    char line[48] = "";
    u64 boot = 0, monotonic = 0;
    int try;
    for (try = 0; try < 5; try++) {
        u64 b = clock_us(CLOCK_BOOTTIME), m = clock_us(CLOCK_MONOTONIC);
        if (try == 0 || (i64)(b - m) > (i64)(boot - monotonic)) {
            boot = b;
            monotonic = m;
        }
    }
    append_number(line, boot);
    append(line, " ");
    append_number(line, monotonic);
    append(line, "\n");
    call(SYS_write, 1, (i64)line, length(line), 0);
    end(0);
}

static int equal(const char *a, const char *b)
{
    for (; *a && *a == *b; a++) b++;
    return *a == *b;
}

__attribute__((used)) void begin(i64 *stack)
{
    i64 argc = stack[0];
    char **argv = (char **)(stack + 1);
    int is_echo = argc == 7 && equal(argv[1], "--echo");
    if (argc != 2 && !is_echo) {
        say("usage: guard FILE | guard --peer < FILE | guard --clock\n");
        end(2);
    }
    ignore_signals();
    if (is_echo) send_echoes(argv + 2);
    else if (equal(argv[1], "--peer")) guard_peer_lease();
    else if (equal(argv[1], "--clock")) print_clocks();
    else guard(argv[1]);
}
