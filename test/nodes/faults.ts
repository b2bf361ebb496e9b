// Each fault begins on a settled cluster, lasts until the cluster has dealt with it, and is healed without a human step.
import { sleep } from '../harness/wait.ts'
import { kubectl } from './control-plane.ts'
import { OPERATOR } from './lab.ts'
import type { Machine } from './machine.ts'
import { addressOf, barFromApi, NUMBERS, plug, podsOf, unplug } from './network.ts'
import { holds, type Pod } from './objects.ts'
import { CLUSTER } from './observer.ts'
import type { Scene } from './scene.ts'

/** This is longer than `ttl`, so the leader key cannot be renewed in time. */
const API_DOWN_MS = 35_000

export interface Target {
  readonly primary: Pod
  readonly replicas: readonly [Pod, Pod]
  /** Runs just before the fault is healed. */
  readonly meanwhile?: () => Promise<void>
}

type Fault = (scene: Scene, target: Target) => Promise<void>

export const FAULTS = {
  'power-loss': (scene, { primary, meanwhile }) =>
    withoutPower(scene.machineOf(primary), () => replaced(scene, primary).then(meanwhile)),

  'replica-power-loss': (scene, { replicas: [replica], meanwhile }) =>
    withoutPower(scene.machineOf(replica), () => scene.writes().then(meanwhile)),

  partition: (scene, { primary, meanwhile }) =>
    unplugged(scene.machineOf(primary), () => replaced(scene, primary).then(meanwhile)),

  'replica-partition': (scene, { replicas: [replica], meanwhile }) =>
    unplugged(scene.machineOf(replica), () => scene.writes().then(meanwhile)),

  async 'dead-kubelet'(scene, { primary, meanwhile }) {
    const { kubelet } = scene.machineOf(primary)
    kubelet.kill()
    await lasting(
      () => replaced(scene, primary).then(meanwhile),
      () => kubelet.start(),
    )
  },

  async 'api-cut'(scene, { primary, meanwhile }) {
    const { number } = scene.machineOf(primary)
    const admit = await barFromApi([addressOf(number), podsOf(number)], 'DROP')
    await lasting(async () => {
      await scene.until('the pod is marked not ready', () => !holds(scene.pod(primary.metadata.name), 'Ready'))
      await scene.writes().then(meanwhile)
    }, admit)
  },

  async drain(scene, { primary, meanwhile }) {
    const machine = scene.machineOf(primary)
    await lasting(
      () => Promise.all([drain(machine), replaced(scene, primary)]).then(meanwhile),
      () => uncordon(machine),
    )
  },

  /** The second drain begins while the first replica, whose volume is local, is still Pending. */
  async 'pool-drain'(scene, { primary, replicas: [one, other], meanwhile }) {
    const [first, second, last] = [scene.machineOf(one), scene.machineOf(other), scene.machineOf(primary)]
    await lasting(
      async () => {
        await drain(first)
        await Promise.all([drain(second), Promise.resolve(meanwhile?.()).then(() => uncordon(first))])
        await uncordon(second)
        await drain(last)
      },
      () => uncordon(first, second, last),
    )
  },

  async 'operator-loss'(scene, { primary, meanwhile }) {
    const machine = scene.machineOf(primary)
    await moveOperator(scene, machine)
    await withoutPower(machine, async () => {
      const successor = await replaced(scene, primary)
      const isReported = (): boolean => scene.view.cluster?.status?.currentPrimary === successor.metadata.name
      await scene.until('another operator reports the new primary', isReported).then(meanwhile)
    })
  },

  /** The kubelets return later than the controllers and the operator, as when they come through a load balancer. */
  async 'api-outage'(scene, { meanwhile }) {
    const { plane } = scene.lab
    const admit = await barFromApi(NUMBERS.map(addressOf), 'REJECT')
    await lasting(async () => {
      plane.apiServer.kill()
      await sleep(API_DOWN_MS)
      plane.apiServer.start()
      await scene.until('all nodes are NotReady', () => !scene.view.nodes.some((node) => holds(node, 'Ready')))
      await scene.writes().then(meanwhile)
    }, admit)
  },
} satisfies Record<string, Fault>

export type FaultName = keyof typeof FAULTS

/** Waits for a settled cluster, and returns its primary and replicas. @param turn whether to swap the order of the two replicas */
export async function targetIn(scene: Scene, turn = false): Promise<Target> {
  const primary = await scene.settle()
  const [one, other] = scene.members.filter(({ metadata }) => metadata.name !== primary.metadata.name)
  if (!one || !other) throw new Error('the cluster has fewer than three members')
  return { primary, replicas: turn ? [other, one] : [one, other] }
}

async function withoutPower(machine: Machine, work: () => Promise<unknown>): Promise<void> {
  await machine.powerOff()
  await lasting(work, () => machine.boot())
}

async function unplugged({ number }: Machine, work: () => Promise<unknown>): Promise<void> {
  await unplug(number)
  await lasting(work, () => plug(number))
}

async function lasting(work: () => Promise<unknown>, heal: () => unknown): Promise<void> {
  try {
    await work()
  } finally {
    await heal()
  }
}

/** Waits until the Service selects exactly one pod other than `old`, and clients write there. @returns that pod */
export async function replaced(scene: Scene, old: Pod): Promise<Pod> {
  const successor = await scene.until(`the Service leads to the successor of ${old.metadata.name}`, () => {
    const [first, ...others] = scene.behind(CLUSTER)
    return others.length === 0 && first?.metadata.name !== old.metadata.name && first
  })
  await scene.writes()
  return successor
}

const drain = ({ name }: Machine): Promise<string> => kubectl(`drain ${name} --delete-emptydir-data --timeout=115s`)
const namesOf = (machines: readonly Machine[]): string => machines.map(({ name }) => name).join(' ')
const uncordon = (...machines: readonly Machine[]): Promise<string> => kubectl(`uncordon ${namesOf(machines)}`)

export async function moveOperator(scene: Scene, machine: Machine): Promise<void> {
  const isThere = (): boolean => scene.view.operator?.spec.nodeName === machine.name
  if (isThere()) return
  const others = scene.lab.workers.filter((one) => one !== machine)
  await kubectl(`cordon ${namesOf(others)}`)
  await lasting(
    async () => {
      await kubectl(`delete pods --all --namespace=${OPERATOR}`)
      await scene.until(`the operator works on ${machine.name}`, isThere)
    },
    () => uncordon(...others),
  )
  await scene.settle()
}
