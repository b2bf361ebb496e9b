import assert from 'node:assert/strict'
import type { ManagedCluster } from '../../test/harness/operator/managed-cluster.ts'
import { kubectl, type OperatorLab } from '../../test/harness/operator/operator-lab.ts'
import { createOrders, type Say, withPods } from './campaign.ts'
import { Killer } from './killer.ts'

interface Change {
  readonly what: string
  readonly spec: object
  /** What the change needs to do to the primary. */
  readonly needs: 'nothing' | 'restart' | 'switchover'
  readonly isInForce: (member: string) => Promise<boolean>
}

/** Every change has to end as the manifest says, with no more done to the primary than it needs. */
export function kills(wanted: number, say: Say): Promise<void> {
  return withPods(async (place, orders) => {
    const { api } = place.lab
    await kubectl(api, [
      'delete',
      '--namespace=postgres-operator',
      '--cascade=foreground',
      'deployment/postgres-operator',
    ])
    const growing = { metadata: { name: 'growing' }, provisioner: 'lab', allowVolumeExpansion: true }
    await api.call('POST', '/apis/storage.k8s.io/v1/storageclasses', growing)
    const killer = new Killer(api)
    await killer.start()
    try {
      killer.allow(8)
      const volume = { size: '1Gi', storageClass: 'growing' }
      await createOrders(place, { numberOfInstances: 2, volume, patroni: { loop_wait: 3 } })
      await outlast(orders, killer)
      say(`created: ${killer.kills} kills`)
      for (let round = 1; killer.kills < wanted; round += 1) {
        for (const change of changes(place, orders, round)) {
          await carryOut(orders, killer, change)
          say(`${change.what}: in force, done to the primary: ${change.needs}; ${killer.kills} kills so far`)
          if (killer.kills >= wanted) break
        }
      }
    } finally {
      killer.close()
    }
  })
}

async function carryOut(
  orders: ManagedCluster,
  killer: Killer,
  { what, spec, needs, isInForce }: Change,
): Promise<void> {
  const before = await stateOf(orders)
  killer.allow(needs === 'nothing' ? 6 : 12)
  await orders.change(spec)
  await outlast(orders, killer)
  killer.allow(0)
  const after = await stateOf(orders)
  for (const { metadata } of await orders.pods()) assert(await isInForce(metadata.name), `${what}: ${metadata.name}`)
  assert.equal(after.timeline - before.timeline, needs === 'switchover' ? 1 : 0, `${what}: promotions`)
  assert.equal(after.started === before.started, needs === 'nothing', `${what}: the start of the primary`)
  if (needs !== 'switchover') assert.deepEqual(after.pods.slice(0, 2), before.pods.slice(0, 2), `${what}: pods`)
}

/** Waits until the cluster is as its manifest says. The time limit starts again if the operator was killed meanwhile. */
async function outlast(orders: ManagedCluster, killer: Killer): Promise<void> {
  const { kills: before } = killer
  try {
    await orders.settled()
  } catch (error) {
    if (killer.kills === before) throw error
    await outlast(orders, killer)
  }
}

async function stateOf(orders: ManagedCluster): Promise<{ started: string; timeline: number; pods: string[] }> {
  const question = 'SELECT pg_postmaster_start_time(), left(pg_walfile_name(pg_current_wal_lsn()), 8)'
  const [started = '', timeline = ''] = (await orders.ask(await orders.settled(), question))?.split('|') ?? []
  const pods = (await orders.pods()).map(({ metadata }) => metadata.uid)
  return { started, timeline: Number.parseInt(timeline, 16), pods }
}

function changes({ lab }: OperatorLab, orders: ManagedCluster, round: number): readonly Change[] {
  const answers = (question: string, expected: string) => async (member: string) =>
    (await orders.ask(member, question)) === expected
  const has = (prefix: string, path: string, expected: string) => async (member: string) =>
    (await kubectl(lab.api, ['get', prefix + member, `-o=jsonpath={${path}}`])) === expected
  const parameter = (name: string, value: string | null, shown = value ?? ''): Omit<Change, 'needs'> => ({
    what: `${name} is ${value ?? 'removed'}`,
    spec: { postgresql: { parameters: { [name]: value } } },
    isInForce: answers(`SHOW ${name}`, shown),
  })
  const members = (count: number): Change => ({
    what: `${count} members`,
    spec: { numberOfInstances: count },
    needs: 'nothing',
    isInForce: answers('SELECT 1', '1'),
  })
  const [size, image, user] = [`${round + 1}Gi`, `image${round}`, `user${round}`]
  return [
    { ...parameter('max_locks_per_transaction', String(100 + round)), needs: 'restart' },
    {
      what: 'a new image',
      spec: { dockerImage: image },
      needs: 'switchover',
      isInForce: has('pod/', '.spec.containers[0].image', image),
    },
    { ...parameter('work_mem', '9MB'), needs: 'nothing' },
    {
      what: 'larger volumes',
      spec: { volume: { size } },
      needs: 'nothing',
      isInForce: has('pvc/pgdata-', '.spec.resources.requests.storage', size),
    },
    { ...parameter('work_mem', null, '4MB'), needs: 'nothing' },
    {
      what: 'a user',
      spec: { users: { [user]: [] } },
      needs: 'nothing',
      isInForce: answers(`SELECT '${user}'::regrole`, user),
    },
    members(3),
    members(2),
  ]
}
