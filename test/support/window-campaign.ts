// Changes the primary repeatedly while clients write, and then checks the recovery window by restoring to moments in it. MATRIARCH_WINDOW_ROUNDS sets
// the number of changes and of random moments, and MATRIARCH_WINDOW_SEED seeds the random choices.
import assert from 'node:assert/strict'
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, describe } from 'node:test'
import { type RecoveryWindow, windowLines } from '../../src/cluster/wal/recovery-window.ts'
import type { Member } from '../harness/member.ts'
import { sleep, until } from '../harness/wait.ts'
import { Writer } from '../harness/writer.ts'
import { problemOf } from './archive-cluster.ts'
import { BackupSite, LIMIT_MS } from './backup-site.ts'
import { withoutPgBackRest } from './pgbackrest.ts'
import { withoutS3 } from './s3.ts'
import { story } from './story.ts'
import { withoutWalG } from './wal-g.ts'

const ROUNDS = Number(process.env['MATRIARCH_WINDOW_ROUNDS'] ?? 4)
const SEED = Number(process.env['MATRIARCH_WINDOW_SEED'] ?? 1)
/**
 * The ways in which the primary changes. With `gap` it is lost with unarchived WAL that the standbys have already recycled, which leaves a gap in the
 * archive.
 */
const KINDS = ['lost', 'gap', 'switchover', 'crash', 'lost', 'switchover', 'crash'] as const
const FAILS_AT_RANDOM = '[ "$(od -An -N1 -tu1 /dev/urandom)" -ge 26 ]'
const BALLAST = "SELECT pg_logical_emit_message(true, 'ballast', repeat('x', $1))"
/** Each restore replays the ballast, so only a gap is made with much of it. */
const BALLAST_BYTES = { steady: 250_000, forGap: 8_000_000 }
const LEDGER = 'SELECT seq::int FROM ledger'
/** The tolerance between the writer's clock and the server's. */
const SLACK_MS = 5

const say = (line: string): void => void process.stdout.write(`${line}\n`)

class Campaign {
  readonly #site: BackupSite
  readonly #writer: Writer
  #state = SEED
  /** Pairs of wall time and monotonic time. Many are needed, because the two drift apart over an hour. */
  readonly #clocks: (readonly [wallMs: number, ownMs: number])[] = []
  #isWriting = true
  gaps = 0

  constructor(site: BackupSite, writer: Writer) {
    this.#site = site
    this.#writer = writer
  }

  random(): number {
    this.#state = (Math.imul(this.#state, 1_664_525) + 1_013_904_223) >>> 0
    return this.#state / 2 ** 32
  }

  async writeBallast(): Promise<void> {
    while (this.#isWriting) {
      this.#clocks.push([Date.now(), performance.now()])
      await (await this.#site.cluster.leader().catch(() => null))
        ?.sql(BALLAST, [BALLAST_BYTES.steady])
        .catch(() => null)
      await sleep(200)
    }
  }

  async stop(): Promise<void> {
    this.#isWriting = false
    await this.#writer.stop()
  }

  async change(kind: (typeof KINDS)[number]): Promise<void> {
    const site = this.#site
    const { cluster } = site
    const old = await cluster.healthy(LIMIT_MS)
    await until('both standbys vote', LIMIT_MS, async () =>
      (await cluster.rows()).every(({ role }) => role === 'leader' || role === 'quorum_standby'),
    )
    await sleep(this.random() * 3000)
    if (kind === 'gap' || this.random() < 0.7) await this.#buildBacklog(old, kind === 'gap')
    if (kind === 'switchover')
      await until('it hands over', LIMIT_MS, async () => {
        await old.rest('POST', '/switchover', { leader: old.name }, LIMIT_MS)
        return (await cluster.leader()) !== old
      })
    else await old.killHost()
    const next = await cluster.writable(LIMIT_MS, { otherThan: old })
    site.beforeArchiving(FAILS_AT_RANDOM)
    if (kind === 'lost' || kind === 'gap')
      for (const path of [old.dataDir, `${old.dataDir}.diverged`]) rmSync(path, { recursive: true, force: true })
    await cluster.revive()
    if (kind !== 'gap') return
    this.gaps += 1
    await site.windowWhen(
      'a backup has ended the gap',
      ({ gaps, intervals }) => gaps.length >= this.gaps && gaps.at(-1)?.untilMs != null && !!intervals.at(-1)?.isOpen,
    )
    assert.match((await problemOf(next, 'archive_gap')) ?? '', /PITR reaches no moment/)
  }

  async #buildBacklog(primary: Member, isRecycled: boolean): Promise<void> {
    const { cluster } = this.#site
    this.#site.beforeArchiving('exit 1')
    const [row] = await primary.sql('SELECT pg_walfile_name(pg_current_wal_lsn()) AS name')
    await until('the archive has refused WAL', LIMIT_MS, async () => {
      const refused = "SELECT FROM pg_stat_archiver WHERE last_failed_time > clock_timestamp() - interval '3 s'"
      return (await primary.sql(refused)).length === 1
    })
    await sleep(this.random() * 3000)
    const standbys = cluster.members.filter((one) => one !== primary)
    if (isRecycled)
      await until('the standbys have recycled it', LIMIT_MS, async () => {
        await primary.sql(BALLAST, [BALLAST_BYTES.forGap])
        for (const member of [primary, ...standbys]) await member.sql('CHECKPOINT')
        await sleep(1000)
        return !standbys.some(({ dataDir }) => existsSync(join(dataDir, 'pg_wal', String(row?.['name']))))
      })
  }

  /** Asserts that a clone has each row that was acknowledged by `atMs`, and none that was sent later or that the cluster lacks. */
  async restores(atMs: number, ledger: ReadonlySet<unknown>): Promise<void> {
    const made = await this.#site.clone(atMs, LEDGER)
    const what = `${new Date(atMs).toISOString()}: ${made.stdout}${made.stderr}`
    assert.ok(made.code === 0 && made.values, what)
    const [wallMs, ownMs] = this.#clocks.findLast(([one]) => one <= atMs) ?? this.#clocks[0] ?? [0, 0]
    const at = atMs - wallMs + ownMs
    const { acknowledged } = this.#writer
    const copy = new Set(made.values)
    const firstLater = acknowledged.find(({ sentAt }) => sentAt > at + SLACK_MS)?.seq ?? Number.POSITIVE_INFINITY
    const lacking = acknowledged.filter((row) => row.at < at - SLACK_MS && !copy.has(row.seq)).map(({ seq }) => seq)
    const surplus = made.values.filter((seq) => Number(seq) >= firstLater || !ledger.has(seq))
    assert.deepEqual({ lacking, surplus }, { lacking: [], surplus: [] }, what)
  }

  async refuses(atMs: number): Promise<void> {
    const made = await this.#site.clone(atMs, LEDGER)
    assert.deepEqual([made.code, made.stdout], [1, ''], made.stderr)
    assert.match(made.stderr, /is outside the recovery window|the first moment that can be restored/)
  }
}

/** Returns a function that maps a fraction from 0 to 1 to a moment in the recovery window. */
function momentsIn({ intervals }: RecoveryWindow, sinceMs: number, endMs: number): (share: number) => number {
  const parts = intervals
    .map(({ fromMs, untilMs }) => [Math.max(fromMs, sinceMs), untilMs ?? endMs] as const)
    .filter(([from, to]) => from <= to)
  const totalMs = parts.reduce((sum, [from, to]) => sum + to - from, 0)
  return (share) => {
    let restMs = Math.floor(share * totalMs)
    for (const [from, to] of parts) {
      if (restMs <= to - from) return from + restMs
      restMs -= to - from
    }
    return endMs
  }
}

async function prove(site: BackupSite): Promise<void> {
  const { cluster } = site
  const writer = await Writer.start(cluster, { everyMs: 50 })
  const sinceMs = Date.now()
  const campaign = new Campaign(site, writer)
  const ballast = campaign.writeBallast()
  site.beforeArchiving(FAILS_AT_RANDOM)
  const kinds = Array.from(
    { length: ROUNDS },
    (_, i) => KINDS[i] ?? KINDS[Math.floor(campaign.random() * KINDS.length)],
  )
  let endMs = 0
  try {
    for (const [i, kind = 'crash'] of kinds.entries()) {
      await campaign.change(kind)
      say(`${new Date().toISOString()} change ${i + 1}: ${kind}`)
    }
    await cluster.healthy(LIMIT_MS)
    endMs = Date.now()
    await until('a later row is written', LIMIT_MS, () => writer.firstWrite(null, performance.now() - 1000))
  } finally {
    await campaign.stop()
    await ballast
  }
  site.beforeArchiving(':')
  assert.deepEqual((await writer.account()).lost, [])
  const primary = await cluster.healthy(LIMIT_MS)
  await until('all is archived', LIMIT_MS, async () => {
    return (await primary.rest('POST', '/backups', { work: 'archive' }, LIMIT_MS))?.status === 200
  })
  const window = await site.windowWhen('the window is open', ({ intervals }) => !!intervals.at(-1)?.isOpen)
  const [written] = await primary.sql("SELECT pg_size_pretty(pg_current_wal_lsn() - '0/0') AS wal")
  say([`${String(written?.['wal'])} of WAL, ${writer.acknowledged.length} rows`, ...windowLines(window)].join('\n'))
  assert.ok(window.intervals.every(({ untilMs, isOpen }) => isOpen || untilMs !== null))

  const ledger = new Set((await primary.sql(LEDGER)).map(({ seq }) => seq))
  const inside = momentsIn(window, sinceMs, endMs)
  // The last change of primary can leave a gap that a backup closes only after the writer has stopped. So the open interval may begin after `endMs`.
  const edges = window.intervals
    .flatMap(({ fromMs, untilMs }) => [fromMs, untilMs ?? Math.max(fromMs, endMs)])
    .filter((ms) => ms >= sinceMs)
  const moments = [...Array.from({ length: ROUNDS }, () => inside(campaign.random())), ...edges]
  for (const atMs of moments) await campaign.restores(atMs, ledger)
  // The window is read again, because the new primary may have closed a gap meanwhile by archiving the last segments that the old one had not.
  const { gaps } = await site.windowWhen('the window is open', ({ intervals }) => !!intervals.at(-1)?.isOpen)
  assert.ok(gaps.length >= campaign.gaps)
  const outside = gaps.flatMap(({ fromMs, untilMs }) => {
    assert.ok(fromMs !== null && untilMs !== null)
    return [fromMs + 1000, fromMs + 1000 + Math.floor(campaign.random() * (untilMs - fromMs - 1000)), untilMs - 1]
  })
  for (const atMs of [(window.intervals[0]?.fromMs ?? 0) - 5000, ...outside]) await campaign.refuses(atMs)
  assert.match((await site.ctl('backups', '--test', '--wait')).stdout, /^Success/)
  say(
    `${ROUNDS} random moments and ${edges.length} edges restored, ${outside.length + 1} moments refused, ${gaps.length} gaps`,
  )
}

export function proveRecoveryWindow(storage: 'directory' | 's3', tool?: 'wal-g'): void {
  const withoutTool = tool ? withoutWalG() : withoutPgBackRest(process.env['PGBIN'])
  describe(storage, { skip: withoutTool || (storage === 's3' && withoutS3) }, () => {
    let site: BackupSite
    after(() => site?.destroy())
    story(
      `${tool ? 'WAL-G' : 'pgBackRest'} on ${storage}: through changes of primary, the moments in the window restore exactly and others are refused`,
      () => site?.cluster,
      async () => {
        const dcs = { synchronous_mode: 'quorum', synchronous_mode_strict: true, fast_failover: true }
        const parameters = { wal_keep_size: '48MB' }
        const members = ['n1', 'n2', 'n3']
        site = await BackupSite.start({ members, storage, ...(tool && { tool }), segmentMegabytes: 4, dcs, parameters })
        await prove(site)
      },
      (ROUNDS + 2) * LIMIT_MS,
    )
  })
}
