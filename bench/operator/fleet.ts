import { once } from 'node:events'
import { SETTLE_MS } from '../../test/harness/operator/managed-cluster.ts'
import { sleep, until } from '../../test/harness/wait.ts'
import { withBareApi } from './bare-api.ts'
import { type Say, secondsSince } from './campaign.ts'
import { costOf, startOperator } from './operator-process.ts'
import { SimulatedCluster } from './simulated-cluster.ts'

/** The number of clusters in one namespace. The cost is measured after each namespace. */
const BATCH = 100
const AT_ONCE = 12
const CHANGES = 5
const RESYNC_ROUNDS = 60
const REST_MS = 20_000

export function fleet(size: number, say: Say): Promise<void> {
  return withBareApi(async (api, operator) => {
    const clusters: SimulatedCluster[] = []
    while (clusters.length < size) {
      const namespace = `team${clusters.length / BATCH}`
      await api.call('POST', '/api/v1/namespaces', { metadata: { name: namespace } })
      const [had, before, begun] = [clusters.length, costOf(operator), performance.now()]
      const create = async (): Promise<void> => {
        while (clusters.length < Math.min(size, had + BATCH)) {
          const cluster = new SimulatedCluster(api, namespace, clusters.length)
          clusters.push(cluster)
          await cluster.create()
        }
      }
      await Promise.all(Array.from({ length: AT_ONCE }, create))
      const { cpuMs, megabytes } = costOf(operator)
      const cost = `${Math.ceil((cpuMs - before.cpuMs) / (clusters.length - had))} ms of processor for each new one, ${megabytes} MB`
      say(
        `${clusters.length} clusters after another ${secondsSince(begun)}: ${cost}; ${await changeSome(clusters, `${clusters.length}MB`)}`,
      )
    }
    await sleep(REST_MS)
    const rested = costOf(operator)
    await sleep(REST_MS)
    say(`at rest: ${costOf(operator).cpuMs - rested.cpuMs} ms of processor in ${REST_MS / 1000} s`)
    operator.kill('SIGKILL')
    await once(operator, 'exit')
    let log = ''
    const next = startOperator(await api.kubeconfig(), (text) => (log += text))
    try {
      await until('the next operator works', SETTLE_MS, () => log.includes('This operator works'))
      const begun = performance.now()
      const left = (): number => clusters.filter(({ askedAtMs }) => askedAtMs < begun).length
      for (let round = 0; left() > 0; round++) {
        if (round === RESYNC_ROUNDS) throw new Error(`the new operator has not looked at ${left()} clusters`)
        say(`a new operator has ${left()} clusters left to look at: ${await changeSome(clusters, `${64 + round}kB`)}`)
        await sleep(REST_MS)
      }
      const { cpuMs, megabytes } = costOf(next)
      say(
        `it has looked at all within ${secondsSince(begun)}: ${Math.ceil(cpuMs / size)} ms of processor for each, ${megabytes} MB`,
      )
    } finally {
      next.kill('SIGKILL')
    }
  })
}

async function changeSome(clusters: readonly SimulatedCluster[], value: string): Promise<string> {
  const delaysMs: number[] = []
  const some = clusters.filter((_, index) => (index + 1) % Math.ceil(clusters.length / CHANGES) === 0)
  for (const cluster of some) delaysMs.push(await cluster.change(value))
  return `the slowest of ${some.length} changes arrived after ${Math.ceil(Math.max(...delaysMs))} ms`
}
