import type { Kubernetes } from '../../test/harness/kubernetes.ts'
import { SETTLE_MS } from '../../test/harness/operator/managed-cluster.ts'
import { sleep, until } from '../../test/harness/wait.ts'
import { withBareApi } from './bare-api.ts'
import { type Say, secondsSince } from './campaign.ts'
import { costOf, peakMegabytes } from './operator-process.ts'
import { FAULTS, type Fault, SimulatedCluster } from './simulated-cluster.ts'

const PER_NAMESPACE = 100
const AT_ONCE = 12
const BROKEN_EVERY = 10
/** After this time the campaign goes on even if the operator has not seen every cluster, which makes the rest harder. */
const RESYNC_MS = 180_000
const CHANGES = 40
const CHANGE_EVERY_MS = 1500

export function grow(size: number, directory: string | undefined, say: Say): Promise<void> {
  return withBareApi(async (api) => void (await populate(api, size, say)), directory)
}

/** Every tenth cluster breaks at the same moment. From then on, healthy clusters of all namespaces are changed. */
export function brokenFleet(size: number, directory: string | undefined, say: Say): Promise<void> {
  return withBareApi(async (api, operator) => {
    const clusters = await populate(api, size, say)
    const left = (): number => clusters.filter(({ askedAtMs }) => askedAtMs === 0).length
    const end = performance.now() + RESYNC_MS
    while (left() > 0 && performance.now() < end) await sleep(1000)
    say(`the operator has ${left()} clusters left to reconcile since its start: at most ${peakMegabytes(operator)} MB`)
    const faults = Object.keys(FAULTS) as Fault[]
    const broken = clusters.filter((_, index) => index % BROKEN_EVERY === 0)
    const healthy = clusters.filter((one) => !broken.includes(one))
    const [before, begun] = [costOf(operator), performance.now()]
    try {
      await Promise.all(broken.map((one, index) => one.break(faults[index % faults.length] as Fault)))
      say(`${broken.length} clusters are broken, in equal parts by ${faults.join(', ')}`)
      const delaysMs = await changeMany(healthy)
      const sorted = delaysMs.toSorted((a, b) => a - b).map(Math.ceil)
      say(`${CHANGES} changes arrived: median ${sorted[CHANGES / 2]} ms, slowest ${sorted.at(-1)} ms`)
      say(`in their order: ${delaysMs.map(Math.ceil).join(' ')}`)
      const statuses = await Promise.all(broken.map((one) => one.status()))
      say(
        `${statuses.filter((one) => one?.PostgresClusterStatus !== 'Running').length} broken clusters say so in their status`,
      )
      await badInput(healthy[1] as SimulatedCluster, say)
      const cpuMs = costOf(operator).cpuMs - before.cpuMs
      say(
        `the operator used ${cpuMs} ms of CPU in ${secondsSince(begun)}, and at most ${peakMegabytes(operator)} MB; ${left()} clusters are left`,
      )
    } finally {
      for (const one of broken) await one.mend()
    }
  }, directory)
}

async function populate(api: Kubernetes, size: number, say: Say): Promise<readonly SimulatedCluster[]> {
  const begun = performance.now()
  const namespaceOf = (index: number): string => `team${Math.floor(index / PER_NAMESPACE)}`
  const clusters = Array.from({ length: size }, (_, index) => new SimulatedCluster(api, namespaceOf(index), index))
  const page = (await api.call('GET', '/apis/acid.zalan.do/v1/postgresqls?limit=1')) as {
    items: readonly unknown[]
    metadata: { remainingItemCount?: number }
  }
  const had = page.items.length + (page.metadata.remainingItemCount ?? 0)
  if (had > size) throw new Error(`the directory has ${had} clusters: expected at most ${size}`)
  await Promise.all(clusters.slice(0, had).map((one) => one.serve()))
  for (let index = 0; index < size; index += PER_NAMESPACE)
    await api.ask('POST', '/api/v1/namespaces', { metadata: { name: namespaceOf(index) } })
  const missing = clusters.slice(had).values()
  const create = async (): Promise<void> => {
    for (const one of missing) await one.create()
  }
  await Promise.all(Array.from({ length: AT_ONCE }, create))
  say(`${size} clusters, ${size - had} of them new, after ${secondsSince(begun)}`)
  return clusters
}

/** Makes changes at a fixed rate, so that a slow change does not spare the next one its wait. @returns how long each took */
function changeMany(clusters: readonly SimulatedCluster[]): Promise<readonly number[]> {
  // The value differs from those of earlier runs in the same directory.
  const value = `${64 + (Math.floor(Date.now() / 1000) % 1_000_000)}kB`
  const change = async (_: unknown, turn: number): Promise<number> => {
    await sleep(turn * CHANGE_EVERY_MS)
    return (clusters[Math.floor((turn * clusters.length) / CHANGES)] as SimulatedCluster).change(value)
  }
  return Promise.all(Array.from({ length: CHANGES }, change))
}

async function badInput(cluster: SimulatedCluster, say: Say): Promise<void> {
  const timed = async (what: string, work: () => Promise<unknown>): Promise<void> => {
    const begun = performance.now()
    await work()
    say(`${what} after ${Math.ceil(performance.now() - begun)} ms`)
  }
  await timed('a deleted Service is back', () => cluster.lose('services'))
  await timed('a deleted Secret is back', () => cluster.lose('secrets'))
  await timed('a misspelt field is named', async () => {
    await cluster.break('a misspelt pod field')
    await until('it is named', SETTLE_MS, async () =>
      (await sleep(100).then(() => cluster.status()))?.reason.includes('efect'),
    )
  })
  await cluster.mend()
}
