import type { Cluster } from '../harness/cluster.ts'
import { longestGap } from '../harness/ledger.ts'
import type { Member } from '../harness/member.ts'
import { sleep, until } from '../harness/wait.ts'
import { Writer } from '../harness/writer.ts'

/** The writer writes this long before and after an event, so that its effect shows. */
const AROUND_MS = 700
const WRITES_MS = 20_000

export interface Written<T> {
  readonly writer: Writer
  readonly gap: { readonly ms: number }
  readonly result: T
  /** When the event began. */
  readonly since: number
}

/** Starts a writing client, runs `happens`, waits for `over` and a little longer, and then stops the client. */
export async function whileWriting<T>(
  cluster: Cluster,
  happens: () => Promise<T>,
  over: (writer: Writer, since: number) => Promise<unknown>,
  pace: { readonly everyMs?: number } = {},
): Promise<Written<T>> {
  const writer = await Writer.start(cluster, pace)
  await sleep(AROUND_MS)
  await until('the writer writes', WRITES_MS, () => writer.acknowledged.length > 20)
  const since = performance.now()
  try {
    const result = await happens()
    await over(writer, since)
    await sleep(AROUND_MS)
    await writer.stop()
    return { writer, result, since, gap: longestGap(writer.acknowledged, since) }
  } finally {
    await writer.stop()
  }
}

/** Waits until a new write is acknowledged, which shows that commits are not blocked. */
export async function writesGoOn(writer: Writer, limitMs: number): Promise<void> {
  const since = performance.now()
  await until('writes go on', limitMs, () => writer.firstWrite(null, since))
}

/** Returns a function that waits until a member other than `than` takes writes. */
export function backElsewhere(than: string, limitMs: number) {
  return (writer: Writer, since: number): Promise<unknown> =>
    until('another member takes writes', limitMs, () =>
      writer.acknowledged.find((row) => row.sentAt > since && row.node !== than),
    )
}

/** Waits until the `sync` key names every running standby, so that a failover can promote one. */
export async function allVote(cluster: Cluster, limitMs: number): Promise<void> {
  await until('every standby is synchronous', limitMs, async () => {
    const rows = await cluster.rows()
    const voters = rows.filter(({ role }) => role === 'quorum_standby')
    if (voters.length === cluster.members.filter(({ isRunning }) => isRunning).length - 1) return true
    throw new Error(JSON.stringify(rows))
  })
}

/** Waits until every standby has what the primary has written so far. A failover may then lose only later rows. */
export async function replicated(cluster: Cluster, primary: Member, limitMs: number): Promise<void> {
  const [written] = await primary.sql('SELECT pg_current_wal_lsn()::text AS lsn')
  const caughtUp = `SELECT FROM pg_stat_replication WHERE flush_lsn >= '${String(written?.['lsn'])}'`
  const standbys = cluster.members.length - 1
  await until(
    'the standbys have the rows so far',
    limitMs,
    async () => (await primary.sql(caughtUp)).length >= standbys,
  )
}
