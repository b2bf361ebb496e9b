import { CLUSTERS, ManagedCluster } from '../../test/harness/operator/managed-cluster.ts'
import { type OperatorLab, startOperatorLab } from '../../test/harness/operator/operator-lab.ts'

/** Prints a result. */
export type Say = (line: string) => void

export function secondsSince(beginMs: number): string {
  return `${((performance.now() - beginMs) / 1000).toFixed(1)} s`
}

export function manifestOf(name: string, version: string, spec: object): object {
  const least = { numberOfInstances: 1, postgresql: { version }, volume: { size: '1Gi' } }
  return { apiVersion: 'acid.zalan.do/v1', kind: 'postgresql', metadata: { name }, spec: { ...least, ...spec } }
}

/** A cluster of three with the user `app` and its database `orders`. */
export async function createOrders({ lab, major }: OperatorLab, more: object): Promise<void> {
  const spec = { numberOfInstances: 3, users: { app: [] }, databases: { orders: 'app' }, ...more }
  await lab.api.call('POST', CLUSTERS, manifestOf('orders', major, spec))
}

/** @throws with the status and the logs if the work fails */
export async function withPods(work: (place: OperatorLab, orders: ManagedCluster) => Promise<void>): Promise<void> {
  const place = await startOperatorLab()
  const orders = new ManagedCluster(place.lab, 'orders')
  try {
    await work(place, orders)
  } catch (error) {
    const object = await orders.read().catch(() => null)
    throw new Error([String(error), object?.status?.reason, place.lab.logTails(400)].join('\n'), { cause: error })
  } finally {
    await place.close()
  }
}
