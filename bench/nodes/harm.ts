// What load and a killed agent cost the clients of a healthy primary in its pod.
import { readdirSync, readFileSync } from 'node:fs'
import { processTitle } from '../../test/harness/processes.ts'
import { type ServerAddress, Session } from '../../test/harness/sql.ts'
import { sleep } from '../../test/harness/wait.ts'
import { installChart, type Lab } from '../../test/nodes/lab.ts'
import { CLUSTER } from '../../test/nodes/observer.ts'
import { type Mode, type Outcome, Scene } from '../../test/nodes/scene.ts'
import { countSuspensions } from '../harm/measure.ts'
import { pgbench } from '../load.ts'

/** The clients wait for a slow server, so that their errors come from the cluster. */
const DEADLINE_MS = 120_000
const LOAD_LIMIT_MS = 600_000
const AFTER_KILL_MS = 8000
const BUSY_QUERY = 'SELECT count(*) FROM generate_series(1, 1000) a, generate_series(1, 1000) b'
const POSTMASTER = /^\S*\/postgres -D /
const AGENT = /\/matriarch\.cjs \S*postgres\.yml$/

const TROUBLES: Readonly<Record<string, (pod: string, server: ServerAddress) => Promise<string>>> = {
  'busy-clients': (_, server) => {
    const running = pgbench({ server }, '-n -c 150 -T 40 -f -'.split(' '), LOAD_LIMIT_MS)
    running.child.stdin?.end(BUSY_QUERY)
    return running.then(
      ({ stdout }) => `${/processed: (\d+)/.exec(stdout)?.[1]} queries`,
      (error: Error) => error.message.split('\n')[1] ?? error.message,
    )
  },
  'agent-killed': async (pod) => {
    const agent = processIn(pod, AGENT)
    process.kill(agent, 'SIGKILL')
    await sleep(AFTER_KILL_MS)
    return `the agent ${agent} was replaced by ${processIn(pod, AGENT)}`
  },
}

export async function measureHarm(
  lab: Lab,
  mode: Mode,
  rounds: number,
  record: (event: object) => void,
): Promise<readonly Outcome[]> {
  await installChart()
  const scene = new Scene(lab, mode)
  await scene.start(DEADLINE_MS, {
    postgresql: { version: '15', parameters: { max_connections: '200' } },
    resources: { requests: { cpu: '500m', memory: '1Gi' }, limits: { cpu: '500m', memory: '1Gi' } },
  })
  const server = await scene.address(CLUSTER, 'postgres', 'postgres')
  const outcomes: Outcome[] = []
  for (const [trouble, inflict] of Array.from({ length: rounds }, () => Object.entries(TROUBLES)).flat()) {
    const pod = (await scene.settle()).metadata.name
    const idle = await Session.open(server, DEADLINE_MS)
    const suspensions = countSuspensions(processIn(pod, POSTMASTER))
    const since = performance.now()
    const observed = await inflict(pod, server)
    await scene.settle()
    await scene.writes()
    await suspensions.stop()
    const sessionEnded = !idle.isOpen
    idle.destroy()
    const outcome = await scene.outcome(since)
    record({ trouble, ...outcome, suspensions: suspensions.count(), sessionEnded, observed })
    outcomes.push(outcome)
  }
  return outcomes
}

/** The lab has a PID namespace of its own, so this sees only the lab's processes. */
function processIn(pod: string, title: RegExp): number {
  const found = readdirSync('/proc')
    .map(Number)
    .find(
      (pid) => title.test(processTitle(pid)) && readFileSync(`/proc/${pid}/root/etc/hostname`, 'utf8').trim() === pod,
    )
  if (found === undefined) throw new Error(`no process of ${pod} matches ${title}`)
  return found
}
