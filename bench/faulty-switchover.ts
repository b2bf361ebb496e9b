import { randomInt } from 'node:crypto'
import { DrillClients } from '../test/harness/drill-clients.ts'
import { type LinkFault, ReplicationLinks } from '../test/harness/replication-links.ts'
import { sleep, until } from '../test/harness/wait.ts'
import { type Bench, HEAL_MS } from './bench.ts'
import type { Figures } from './run.ts'
import type { Scenario } from './scenarios.ts'

const links = new ReplicationLinks()

/** A switchover while the WAL stream of each replica is cut, stalled or late, at random. Its relays would slow other scenarios down. */
export const FAULTY_SWITCHOVER: Scenario = {
  name: 'faulty-switchover',
  isLossless: true,
  prepare: ({ cluster }) => links.install(cluster),
  run,
}

function drawFault(): LinkFault {
  return (['cut', 'stalled', randomInt(10, 200), randomInt(200, 1500)] as const)[randomInt(4)] ?? 0
}

async function run({ cluster }: Bench): Promise<Figures> {
  const old = await cluster.healthy(HEAL_MS)
  const replicas = cluster.members.filter((member) => member !== old)
  const pid = old.postmasterPid()
  const writer = await DrillClients.start(cluster)
  const disturb = (): void => {
    for (const { name } of replicas) links.faults.set(name, drawFault())
  }
  try {
    // Half of the faults begin after the primary has checked its candidate.
    const isLate = randomInt(2) === 0
    if (!isLate) disturb()
    await sleep(randomInt(200, 1000))
    const [askedAt, from] = [performance.now(), old.logSize()]
    const candidate = replicas[randomInt(replicas.length + 1)]?.name
    let isAnswered = false
    const asked = old
      .rest('POST', '/switchover', { leader: old.name, candidate }, 60_000)
      .finally(() => (isAnswered = true))
    const hasBegun = (): boolean => isAnswered || old.logSince(from).includes('Demoting self')
    while (!hasBegun()) await sleep(1)
    if (isLate) disturb()
    const answer = await asked
    const answeredAt = performance.now()
    const { target } = await until('a primary takes writes', HEAL_MS, () =>
      writer.commits.find(({ sentAt }) => sentAt > answeredAt),
    )
    const hasMoved = target !== old.name
    links.faults.clear()
    const { acknowledged, lost } = await writer.findings(askedAt)
    return {
      acknowledged,
      lost,
      moved: Number(hasMoved),
      refused: Number(!hasMoved && old.postmasterPid() === pid),
      resumed: Number(!hasMoved && old.postmasterPid() !== pid),
      wrongAnswers: Number(hasMoved ? answer?.status !== 200 : !answer?.text.includes('no candidate')),
      gapMs: writer.outageMs(askedAt),
    }
  } finally {
    links.faults.clear()
    await writer.stop()
  }
}
