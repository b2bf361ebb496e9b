import { seconds } from '../rows.ts'
import { DELAY_MS, LOAD, PACKET_LOSS } from './plan.ts'
import { type LossRecord, PATHS, type Path, PHASES, type Phase, SLOW_MS } from './record.ts'
import {
  BEHIND_MS,
  forecastMs,
  gapsOn,
  PSS_MB,
  type RunOfEvents,
  runsOf,
  spreadOf,
  tally,
  titleOf,
  UNDERSTATED_MS,
} from './summary.ts'

const SLOWEST = 5
const ALL_PATHS = Object.keys(PATHS) as readonly Path[]
const ALL_PHASES = Object.keys(PHASES) as readonly Phase[]

const CONDITIONS: Readonly<Record<string, (event: LossRecord) => boolean>> = {
  'write load': ({ hasLoad }) => hasLoad,
  'short queries': ({ queries }) => queries === 'short',
  'conflicting queries': ({ queries }) => queries === 'conflicting',
  'packet loss': ({ losesPackets }) => losesPackets,
  "Raft's leader lost too": ({ ledRaft }) => ledRaft === true,
  "Raft's leader survived": ({ ledRaft }) => ledRaft === false,
  'not armed': ({ isArmed }) => isArmed === false,
}

const METHOD = `## Method

- **Cluster.** Matriarch runs from the files of \`matriarch init --replication quorum --fast-failover\`: three members, the built-in Raft, TLS and strict quorum mode. Each member has a network namespace and an ext4 file system in memory, with \`fsync\` on. All share one machine, so the network adds no delay. To shorten the rewinds, \`max_wal_size\` is 64 MB and \`wal_keep_size\` is 16 MB; \`shared_buffers\` has PostgreSQL's default.
- **Patroni** has the same replication settings and the same seeded events. It runs without TLS, and its one etcd server has a host of its own that is never lost. With \`ttl\` 20, its shortest, \`loop_wait\` is 2 and \`retry_timeout\` is 3.
- **An event.** The primary's host is unplugged, so it sends neither an answer nor a reset. Its processes are killed, and what it has not flushed is lost. When commits have resumed, the host boots and rejoins. The next loss comes 0 to ${DELAY_MS / 1000} s after both standbys stream, whether or not fast failover is armed. A run marked "later" adds that many seconds.
- **The mix** is drawn for each event, and lasts until commits have resumed. Load and queries begin with the boot of the previous host, and packet loss when that host streams. Half of the events have write load: \`pgbench -N\` with ${LOAD.clients} clients and ${LOAD.perSecond} transactions a second. A third have short queries on each standby, and a third have a transaction there that blocks replay with a lock. In a third, ${PACKET_LOSS * 100} % of the packets between the hosts are dropped. Clients lose no packets.
- **Direct** is the longest time in which no member acknowledged a commit. Two clients write to each member: one keeps its session and inserts a row every 0.1 s, and the other connects every 0.25 s, with a connect timeout and a statement deadline of 3 s. A client that has one connection, or tries the hosts in turn, also waits for [its own deadlines](../../docs/fast-failover.md#clients) on the lost host.
- **Through the router** is the same for one client that keeps its session with PgBouncer or HAProxy. Both are configured as \`matriarch router print\` prints it, and one router steers them. The client has a connect timeout of 3 s, retries after 0.25 s, and waits 600 s for a statement, so the router has to end its session with the lost host.
- **The forecast** is the sentence of \`status\`, read just before the loss from \`GET /dashboard/state\` of the standby that has run longer. It is held to the time that it names, even if it adds an unknown time for replay.
- **Lost commits** are the acknowledged rows of those clients that the new primary lacks. The commits of pgbench are not checked.
- **PSS** is the highest of an agent with its lease guard, sampled every 2 s. Each loss restarts one agent, so this says nothing about growth over hours.`

export function page(records: readonly LossRecord[]): string {
  const runs = runsOf(records)
  const ours = runs.filter(({ series }) => series.agent === 'matriarch')
  const paths = ALL_PATHS.filter((path) => gapsOn(records, path).length > 0)
  const parts = [
    '# Silent host losses',
    "The primary's host goes silent at seeded random moments, many times over. `npm run bench -- host-losses` writes this page from [all recorded events](host-losses.jsonl). Times are seconds without commits, rounded up.",
    '![Seconds without commits after each loss](host-losses.svg)',
    table(
      ['Run', 'Events', ...paths.map((path) => `${PATHS[path]}: median / worst`), 'Lost commits'],
      runs.map((run) => overview(run, paths)),
    ),
    '## Targets',
    `No event should take over ${SLOW_MS / 1000} s for a direct client, or ${UNDERSTATED_MS / 1000} s longer than the forecast. An application should be at most ${BEHIND_MS / 1000} s behind a direct client, and an agent should stay below ${PSS_MB} MB PSS.`,
    table(
      [
        'Run',
        'Too slow',
        'Forecast too short',
        'Forecast without a time',
        'Application too far behind',
        'Furthest behind',
        'Highest PSS, MB',
      ],
      ours.map(targets),
    ),
    ...runs.flatMap(details),
    METHOD,
  ]
  return `${parts.join('\n\n')}\n`
}

function overview({ series, events }: RunOfEvents, paths: readonly Path[]): readonly string[] {
  const { failed, lostCommits, acknowledged } = tally(events)
  const count = `${events.length}${events.length < series.planned ? ` of ${series.planned} planned` : ''}${failed > 0 ? `, ${failed} failed` : ''}`
  return [
    titleOf(series),
    count,
    ...paths.map((path) => spread(gapsOn(events, path))),
    `${lostCommits} of ${acknowledged}`,
  ]
}

function targets({ series, events }: RunOfEvents): readonly string[] {
  const { slow, understated, withoutForecast, behind, worstBehindMs, pssMb } = tally(events)
  return [
    titleOf(series),
    ...[slow, understated, withoutForecast, behind].map(String),
    seconds(worstBehindMs),
    pssMb.toFixed(1),
  ]
}

function details({ series, events }: RunOfEvents): readonly string[] {
  const loads = events.map(({ loadAverage }) => loadAverage)
  const waits = events.flatMap(({ gapBeforeMs }) => gapBeforeMs ?? [])
  const failures = events.flatMap(({ number, failure }) =>
    failure === undefined ? [] : [`Event ${number} failed: ${failure}`],
  )
  const head = [
    `## ${titleOf(series)}`,
    `\`npm run bench -- host-losses ${series.command}\`, seed ${series.seed}, on ${series.startedAt.slice(0, 10)}: ${series.machine}, load average ${Math.min(...loads)} to ${Math.max(...loads)}. The longest time without commits between the losses, while a host rejoined, was ${seconds(Math.max(0, ...waits))} s.`,
    ...failures,
  ]
  if (series.agent === 'patroni') return head
  const byCondition = Object.entries(CONDITIONS).flatMap(([name, holds]) => {
    const gaps = gapsOn(events.filter(holds), 'direct')
    return gaps.length === 0 ? [] : [[name, String(gaps.length), spread(gaps)]]
  })
  const slowest = events.toSorted((one, other) => (other.gapMs?.direct ?? 0) - (one.gapMs?.direct ?? 0))
  return [
    ...head,
    table(['Condition', 'Events', 'direct: median / worst'], byCondition),
    'These were the slowest events. The phases are seconds after the loss, from the journals.',
    table(
      ['Event', 'Conditions', 'Forecast', ...Object.values(PHASES), 'direct'],
      slowest.slice(0, SLOWEST).map(profile),
    ),
  ]
}

function profile(event: LossRecord): readonly string[] {
  const conditions = Object.keys(CONDITIONS).filter((name) => CONDITIONS[name]?.(event))
  const times = [forecastMs(event.forecast), ...ALL_PHASES.map((phase) => event.phasesMs?.[phase]), event.gapMs?.direct]
  return [String(event.number), conditions.join(', '), ...times.map((ms) => (ms == null ? '-' : seconds(ms)))]
}

function spread(values: readonly number[]): string {
  const found = spreadOf(values)
  return found === null ? '-' : `${seconds(found.median)} / ${seconds(found.worst)}`
}

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n')
}
