import { cutReplication, divergenceReport } from '../test/harness/divergence.ts'
import type { ConfigDocument } from '../test/harness/member.ts'
import { sleep, until } from '../test/harness/wait.ts'
import { Writer } from '../test/harness/writer.ts'
import { type Bench, HEAL_MS } from './bench.ts'
import type { Figures } from './run.ts'
import type { Scenario } from './scenarios.ts'

/** This allows for drift between the wall clock and the monotonic one, and for commit times cut to milliseconds. */
const CLOCK_SLACK_MS = 20

/** Fails unless the old primary reports exactly the commits that the writer finds missing after a failover. */
export const DIVERGED_COMMITS: Scenario = {
  name: 'diverged-commits',
  async prepare({ cluster }) {
    // An automatic ANALYZE is a commit too, and the writer knows nothing of it.
    for (const { config } of cluster.members)
      (config['postgresql'] as { parameters: ConfigDocument }).parameters['autovacuum'] = 'off'
  },
  run: failOverAndCompare,
}

async function failOverAndCompare({ cluster }: Bench): Promise<Figures> {
  const old = await cluster.healthy(HEAL_MS)
  const round = (await old.report())?.timeline ?? 0
  const isCopied = round % 4 === 0
  const postgresql = { use_pg_rewind: !isCopied, remove_data_directory_on_diverged_timelines: isCopied }
  await old.rest('PATCH', '/config', { postgresql })
  const writer = await Writer.start(cluster)
  const wallOffset = Date.now() - performance.now()
  try {
    await sleep(1000)
    cutReplication(cluster, old)
    await sleep(200 + Math.random() * 2000)
    await old.sql("BEGIN; INSERT INTO ledger VALUES (-1, 'rolled back'); ROLLBACK")
    if (round % 2 === 1) await old.sql('SELECT pg_switch_wal()')
    if (round % 3 === 0) await old.sql('CHECKPOINT')
    await sleep(Math.random() * 1000)
  } finally {
    // The writer stops before the kill, because it cannot account for a commit whose answer it never got.
    await writer.stop()
  }
  await old.killHost()
  await cluster.writable(HEAL_MS, { otherThan: old })
  const since = Date.now()
  await old.start()
  const report = await until('the old primary reports its commits', HEAL_MS, () => divergenceReport(old, since))
  const { lost } = await writer.account()
  const isTimeOf = (at: number, row: (typeof lost)[number] | undefined): boolean =>
    row !== undefined && at - wallOffset >= row.sentAt - CLOCK_SLACK_MS && at - wallOffset <= row.at + CLOCK_SLACK_MS
  const agrees =
    report.commits === lost.length &&
    report.tables.map(({ name, commits }) => `${name} ${commits}`).join() === `postgres.public.ledger ${lost.length}` &&
    isTimeOf(report.first_commit_at, lost[0]) &&
    isTimeOf(report.last_commit_at, lost.at(-1)) &&
    (report.read_error ?? report.save_error) === null
  if (!agrees) throw new Error(`the writer misses ${lost.length} rows, and the report is ${JSON.stringify(report)}`)
  return { lostRows: lost.length, reportedCommits: report.commits, copied: Number(report.discarded_by === 'new copy') }
}
