/*
 * The peer lease. A timer counts the ticks of real time that are left, in the worst case for safety.
 * A message that is granted stays granted: its answer may still be under way when the voter has restarted.
 */

#define VOTERS_MAX 5
/* What the epoch's timeout adds to the shortest one: as the primary counts its lease, and as the voters have enrolled. */
byte leaseExtra, promiseExtra;
#define BUDGET (leaseTicks + leaseExtra + driftTicks + guardTicks)
#define PROMISE (promiseTicks + promiseExtra)
#define GRACE_TICKS 2
#define MAX(a, b) ((a) > (b) -> (a) : (b))

/* No voter of this epoch, or restarted since. */
#define NO_TICKET 0
#define PROMISED 1
#define CONSENTED 2
#define RELEASED 3
/* Only a mistake leads here. */
#define CONSENTED_AND_RELEASED 4

typedef Vote {
  byte state;
  /* It has had a heartbeat, so it knows the version and the other tickets. A witness never uses them. */
  bool mayRevoke;
  bool isWitness;
  byte promise;
  /* 1 + the lease that the answer under way would give; 0: none is under way. */
  byte answer;
  /* The lease that the primary has from this voter. */
  byte heard;
  /* The voter's count of the time in which an echo may still hold the lease. The guard sends none in its last PROMISE ticks. */
  byte grace;
  /* Like `answer`, for an echo. */
  byte echo;
  /* Its PostgreSQL has run an echo since the last look. */
  bool hasStirred;
  /* A look at the end of the promise has found no echo. */
  bool isQuiet
}
Vote vote[VOTERS_MAX];
byte voters;

#define UNBOUND 0
#define BOUND 1
#define ARMED 2
#define DISARMING 3
#define INHERITED 4
byte phase = UNBOUND;
/* Until the guard has suspended the server. */
byte deadline;
bool hasSentHeartbeat;
/* The leader key has the version that this epoch announces. The versions of earlier epochs never return. */
bool isVersionAnnounced;

#define NO_ANSWER 0
#define DONE 1
#define REFUSED 2
byte rewrite = NO_ANSWER;

#define COUNT(test) (test(0) + test(1) + test(2) + test(3) + test(4))
#define HAS_CONSENTED(v) (vote[v].state == CONSENTED || vote[v].state == CONSENTED_AND_RELEASED)
#define HAS_RELEASED(v) (vote[v].state == RELEASED || vote[v].state == CONSENTED_AND_RELEASED)
#define IS_REVOKER(v) (HAS_CONSENTED(v) && (vote[v].mayRevoke || mistake == REVOKES_WITHOUT_HEARTBEAT))
#define HEARD_BEYOND(v) (vote[v].heard > deadline)
#define ACKNOWLEDGEMENTS ((voters + 1) / 2)
#define CONSENTS (voters - ACKNOWLEDGEMENTS + 1)
#define ENOUGH(needed, planted) ((needed) - (mistake == planted && (needed) > 1))

#define RANK(v) (((((vote[v].state * 2 + vote[v].mayRevoke) * 2 + vote[v].isWitness) * 16 + vote[v].promise) * 16 \
  + vote[v].answer) * 16 + vote[v].heard)
#define SWAP(field) swapped = vote[j].field; vote[j].field = vote[j + 1].field; vote[j + 1].field = swapped
hidden byte i, j, swapped;

/* Voters are interchangeable, so they are kept sorted. What can no longer change a decision is cleared. */
inline normalize() {
  for (i : 0 .. VOTERS_MAX - 1) {
    if :: phase < ARMED || (!hasEchoes && (vote[i].heard <= deadline || phase == INHERITED)) -> vote[i].heard = 0 :: else fi;
    if :: phase < ARMED || vote[i].echo <= vote[i].heard + 1 -> vote[i].echo = 0 :: else fi;
    if :: phase < ARMED -> vote[i].grace = 0 :: else fi;
    if :: vote[i].state != PROMISED || vote[i].grace == 0 -> vote[i].hasStirred = false; vote[i].isQuiet = false :: else fi;
    if
    :: phase < ARMED || phase == INHERITED || (vote[i].answer <= (hasEchoes -> vote[i].heard : deadline) + 1 && mistake != LEASE_FROM_ANSWER) ->
       vote[i].answer = 0
    :: else
    fi;
    if :: vote[i].state != PROMISED -> vote[i].promise = 0 :: else fi;
    if :: vote[i].state == NO_TICKET || vote[i].state == RELEASED -> vote[i].mayRevoke = false :: else fi
  };
  for (i : 1 .. VOTERS_MAX - 1) {
    for (j : 0 .. VOTERS_MAX - 1 - i) {
      if
      :: j + 1 < voters && RANK(j) < RANK(j + 1) ->
         SWAP(state); SWAP(mayRevoke); SWAP(isWitness); SWAP(promise); SWAP(answer); SWAP(heard);
         SWAP(grace); SWAP(echo); SWAP(hasStirred); SWAP(isQuiet)
      :: else
      fi
    }
  };
  skip
}

inline unbind() {
  if :: server == SUSPENDED -> server = UP; hasResumed = (goal == GOAL_RESUME) :: else fi;
  phase = UNBOUND; deadline = 0; rewrite = NO_ANSWER; leaseExtra = 0;
  normalize()
}

proctype Clock() {
end:
  do
  /* Tick. Until the first heartbeat the primary extends the lease by itself. */
  :: d_step {
       for (i : 0 .. VOTERS_MAX - 1) {
         vote[i].promise = vote[i].promise - (vote[i].promise > 0);
         vote[i].answer = vote[i].answer - (vote[i].answer > 1);
         vote[i].echo = vote[i].echo - (vote[i].echo > 1);
         vote[i].grace = vote[i].grace - (vote[i].grace > 0);
         vote[i].heard = vote[i].heard - (vote[i].heard > 0)
       };
       deadline = deadline - (deadline > 0 && phase != BOUND);
       if :: phase != UNBOUND && deadline == 0 && server == UP -> server = SUSPENDED :: else fi;
       normalize()
     }
  od
}

proctype PrimarySide() {
  byte replicas;
  bool withWitness;
end:
  do
  /* Arm, with any of the replicas as voters, and either timeout. The promise of the enrollment may have run out by now. */
  :: atomic {
       phase == UNBOUND && holder == 0 && server == UP ->
       select (replicas : 1 .. members - 1);
       if :: hasWitness && replicas % 2 == 1 -> withWitness = true :: true fi;
       if :: longerTicks > 0 -> leaseExtra = longerTicks :: true fi;
       d_step {
         promiseExtra = (mistake == VOTER_USES_OWN_TIMEOUT -> 0 : leaseExtra);
         voters = replicas + withWitness;
         for (i : 0 .. VOTERS_MAX - 1) {
           vote[i].state = (i < voters -> PROMISED : NO_TICKET);
           vote[i].isWitness = withWitness && i == 0;
           vote[i].mayRevoke = false; vote[i].promise = 0
         };
         phase = BOUND; deadline = BUDGET; isVersionAnnounced = true; hasSentHeartbeat = false;
         replicas = 0; withWitness = false;
         normalize()
       }
     }
  /* Announce */
  :: d_step { phase == BOUND -> phase = ARMED; hasSentHeartbeat = true }
  /* Only by mistake does the primary count with more than the enrolled timeout, which is all that a voter has promised. */
  :: d_step { phase == ARMED && mistake == TIMEOUT_EXCEEDS_ENROLLED -> leaseExtra = longerTicks }
  /* Disarm, for any reason, such as a change of voters */
  :: d_step { phase == BOUND || phase == ARMED -> phase = DISARMING }
  /* Restart of the agent */
  :: d_step { phase != UNBOUND -> phase = INHERITED; rewrite = NO_ANSWER; normalize() }
  /* Rewrite, as the DCS applies it */
  :: d_step { phase >= DISARMING -> rewrite = (holder == 0 -> DONE : REFUSED); isVersionAnnounced = false }
  /* Unbind. Its own clock shows the lease as expired at least while the guard acts. */
  :: d_step {
       rewrite == DONE ||
       (rewrite == REFUSED && (deadline > guardTicks || mistake == RESUMES_WHEN_REFUSED)) ||
       (phase == DISARMING && COUNT(HAS_RELEASED) >= ENOUGH(ACKNOWLEDGEMENTS, TOO_FEW_RELEASES)) ||
       (phase == DISARMING && mistake == UNBINDS_UNCONFIRMED) ||
       (phase == INHERITED && mistake == NEW_AGENT_UNBINDS) ->
       unbind()
     }
  /* Kill */
  :: d_step { rewrite == REFUSED -> server = DEAD; unbind() }
  /* Revoke, as the DCS applies it: at any time after the consents */
  :: d_step {
       holder == 0 && (isVersionAnnounced || mistake == DELETES_ANY_VERSION) &&
       COUNT(IS_REVOKER) > 0 && COUNT(HAS_CONSENTED) >= ENOUGH(CONSENTS, TOO_FEW_CONSENTS) ->
       holder = NOBODY; isVersionAnnounced = false
     }
  od
}

#define NEEDED_ANSWERS (mistake == VOTERS_CHANGE_IN_EPOCH -> (COUNT(IS_HEARD) + 1) / 2 : ENOUGH(ACKNOWLEDGEMENTS, TOO_FEW_ACKNOWLEDGEMENTS))
#define IS_HEARD(v) (vote[v].heard > 0)
#define TAKES_HEARTBEATS(v) (vote[v].state == PROMISED || (vote[v].state == CONSENTED && mistake == ANSWERS_AFTER_CONSENT))

/* A voter that ignores the shorter timeout only consents later, as any voter may. */
#define IS_FIRST(v) (!vote[v].mayRevoke && !vote[v].isWitness && mistake != FIRST_PROMISE_IS_SHORT)
inline takeHeartbeat(isShort) {
  vote[v].promise = MAX((mistake == SHORT_HEARTBEAT_CUTS_PROMISE -> 0 : vote[v].promise),
    (isShort && !IS_FIRST(v) -> promiseTicks : PROMISE));
  vote[v].mayRevoke = !vote[v].isWitness;
  vote[v].isQuiet = false
}

inline extendLease() {
  do
  :: COUNT(HEARD_BEYOND) > 0 && COUNT(HEARD_BEYOND) >= NEEDED_ANSWERS -> deadline++
  :: else -> break
  od;
  if :: server == SUSPENDED && deadline > 0 -> server = UP :: else fi;
  normalize()
}

proctype Voter(byte v) {
end:
  do
  /* Heartbeat, without delay, which gives the longest lease for a promise */
  :: d_step { phase == ARMED && TAKES_HEARTBEATS(v) -> takeHeartbeat(false); vote[v].answer = 1 + BUDGET; normalize() }
  /* Short heartbeat, in any order with the others. The answer to a longer one may still be under way. */
  :: d_step {
       phase == ARMED && TAKES_HEARTBEATS(v) && leaseExtra > 0 ->
       takeHeartbeat(true);
       vote[v].answer = MAX(vote[v].answer, 1 + BUDGET - (mistake == SHORT_HEARTBEAT_EARNS_LONG_LEASE -> 0 : leaseExtra));
       normalize()
     }
  /* Late heartbeat, which gives no lease. A short one promises the least. */
  :: d_step { hasSentHeartbeat && vote[v].state == PROMISED -> takeHeartbeat(true); normalize() }
  /* Renew */
  :: d_step {
       vote[v].answer > 0 ->
       vote[v].heard = (mistake == LEASE_FROM_ANSWER -> BUDGET : MAX(vote[v].heard, vote[v].answer - 1));
       vote[v].answer = 0;
       extendLease()
     }
  /* Watched heartbeat, which permits echoes */
  :: d_step {
       hasEchoes && phase == ARMED && TAKES_HEARTBEATS(v) && !vote[v].isWitness ->
       takeHeartbeat(false); vote[v].answer = 1 + BUDGET; vote[v].grace = GRACE_TICKS + PROMISE; normalize()
     }
  /* Echo. It needs neither agent, and PostgreSQL answers it whatever the vote is. The end of the session looks the same to the voter. */
  :: d_step {
       phase >= ARMED && v < voters &&
       (vote[v].grace >= (mistake == ECHOES_OUTLAST_GRACE -> 1 : PROMISE) || mistake == ECHOES_UNWATCHED) ->
       vote[v].hasStirred = true; vote[v].echo = 1 + BUDGET; normalize()
     }
  /* Count the echo, while the guard's clock shows this voter's lease as running */
  :: d_step {
       vote[v].echo > 0 && (vote[v].heard > guardTicks || mistake == ECHO_REVIVES_LEASE) ->
       vote[v].heard = vote[v].echo - 1; vote[v].echo = 0;
       extendLease()
     }
  /* Look */
  :: d_step {
       vote[v].state == PROMISED && vote[v].grace > 0 && !vote[v].isQuiet ->
       if
       :: vote[v].hasStirred -> vote[v].promise = PROMISE; vote[v].hasStirred = false
       :: else -> vote[v].isQuiet = vote[v].promise <= guardTicks + (mistake == LOOKS_TOO_EARLY)
       fi;
       normalize()
     }
  /* Consent, after this voter or the one that asks has judged that a failover would help */
  :: d_step {
       (!isFutile || mistake == CONSENTS_IN_VAIN) &&
       hasSentHeartbeat && v < voters && (vote[v].grace == 0 || vote[v].isQuiet || mistake == CONSENTS_WITHOUT_LOOK) &&
       ((vote[v].state == PROMISED && vote[v].promise <= (mistake == CONSENTS_EARLY)) ||
           (vote[v].state == NO_TICKET && mistake == RESTART_FORGETS_PROMISE) ||
           (vote[v].state == RELEASED && mistake == CONSENTS_AFTER_RELEASE)) ->
       vote[v].state = (vote[v].state == RELEASED -> CONSENTED_AND_RELEASED : CONSENTED);
       normalize()
     }
  /* Release, on request or because the voter leaves */
  :: d_step {
       vote[v].state == PROMISED || (vote[v].state == CONSENTED && mistake == RESTART_FORGETS_CONSENT) ->
       vote[v].state = (vote[v].state == PROMISED -> RELEASED : CONSENTED_AND_RELEASED);
       normalize()
     }
  /* Forget: a restart, or a later enrollment */
  :: d_step { vote[v].state == PROMISED -> vote[v].state = NO_TICKET; normalize() }
  od
}
