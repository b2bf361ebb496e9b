// One Kubernetes with an installed operator for all tests of a file. A test may change the operator's settings.
import { readFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import type { JsonObject } from '../../src/cluster/text/json.ts'
import { controllersBinary } from '../harness/kubernetes.ts'
import { CLUSTERS, ManagedCluster, SETTLE_MS } from '../harness/operator/managed-cluster.ts'
import { kubectl, type OperatorLab, startOperatorLab } from '../harness/operator/operator-lab.ts'
import { whyNoPods } from '../harness/pods/permission.ts'
import { startScheduler } from '../harness/pods/scheduler.ts'
import { sleep, until } from '../harness/wait.ts'
import { textAt } from '../support/json-paths.ts'

type Settings = Readonly<Record<string, string>>

let skip: string | false =
  controllersBinary() === null
    ? 'there is no control plane: node scripts/kubernetes.mjs installs it or says why'
    : await whyNoPods()

export let place: OperatorLab

interface Options {
  /** Starts the lab. The default installs `examples/operator` with the image of this checkout. */
  readonly start?: () => Promise<OperatorLab>
  readonly hasScheduler?: boolean
  /** Why the tests of this file cannot run. */
  readonly lacks?: string | false
  /** Runs before the first test. */
  readonly prepare?: () => Promise<unknown>
}

export function useOperator({
  start = startOperatorLab,
  hasScheduler = false,
  lacks = false,
  prepare,
}: Options = {}): void {
  skip ||= lacks
  let stopScheduler: (() => Promise<unknown>) | undefined
  before(async () => {
    if (skip) return
    place = await start()
    if (hasScheduler) stopScheduler = await startScheduler(place.lab)
    await prepare?.().catch(explained)
  })
  after(async () => {
    await stopScheduler?.()
    await place?.close()
  })
}

export function behaviour(title: string, work: () => Promise<void>): void {
  test(title, { skip, timeout: 3 * SETTLE_MS }, () => work().catch(explained))
}

async function explained(error: unknown): Promise<never> {
  const objects = await run('get pg,pods -A -o=wide').catch(String)
  throw new Error(`${String(error)}\n${objects}\n${place.lab.logTails(25)}`, { cause: error })
}

/** @param line the arguments of kubectl, separated by spaces */
export function run(line: string): Promise<string> {
  return kubectl(place.lab.api, line.split(' '))
}

export function field(object: string, path: string): Promise<string> {
  return run(`get ${object} -o=jsonpath={${path}}`)
}

/** The path of a condition's status, for `field` and `shows`. */
export const conditionOf = (type: string): string => `.status.conditions[?(@.type=="${type}")].status`

export function eventually(what: string, holds: () => Promise<boolean>): Promise<unknown> {
  let tries = 0
  // Most tries start a program, so they are further apart than `until` would make them.
  return until(what, SETTLE_MS, () => sleep(Math.min(1000, 100 * tries++)).then(holds))
}

/** Waits until `read` gives this text. */
export function becomes(what: string, read: () => Promise<string | null>, wanted: string | RegExp): Promise<unknown> {
  return eventually(`${what} is ${wanted}`, async () => {
    const found = await read()
    if (typeof wanted === 'string' ? found === wanted : wanted.test(found ?? '')) return true
    throw new Error(String(found))
  })
}

export function shows(object: string, path: string, wanted: string | RegExp): Promise<unknown> {
  let last = { version: '', text: '' }
  const read = async (): Promise<string> => {
    const version = await versionOf(object)
    if (version === '' || version !== last.version) last = { version, text: await field(object, path) }
    return last.text
  }
  return becomes(`${path} of ${object}`, read, wanted)
}

/** Most waits are for a cluster's status, and need no kubectl while it is unchanged. @returns an empty text for any other object */
async function versionOf(object: string): Promise<string> {
  const [, name, namespace = 'default'] = /^pg\/(\S+)(?: -n (\S+))?$/.exec(object) ?? []
  if (name === undefined) return ''
  const found = await place.lab.api.call('GET', `${CLUSTERS.replace('default', namespace)}/${name}`)
  return textAt(found as JsonObject, 'metadata', 'resourceVersion')
}

/** Restarts the operator with these settings beside those of the example. The old one has ended when this returns. */
export async function reconfigure(settings: Settings): Promise<void> {
  const objects = parseAllDocuments(readFileSync('examples/operator/operator.yaml', 'utf8'))
  const map = objects
    .map((one) => one.toJS() as { kind: string; data: Settings })
    .find(({ kind }) => kind === 'ConfigMap')
  await kubectl(place.lab.api, ['replace', '-f', '-'], JSON.stringify({ ...map, data: { ...map?.data, ...settings } }))
  await run('delete pods --all -n postgres-operator')
}

export async function create(name: string, spec: object, metadata: object = {}): Promise<ManagedCluster> {
  const least = {
    numberOfInstances: 1,
    postgresql: { version: place.major, parameters: { shared_buffers: '16MB' } },
    volume: { size: '1Gi' },
    // A busy machine must not cause a failover.
    patroni: { loop_wait: 2, ttl: 120, retry_timeout: 40 },
  }
  const manifest = { kind: 'postgresql', metadata: { name, ...metadata }, spec: { ...least, ...spec } }
  await place.lab.apply(JSON.stringify({ apiVersion: 'acid.zalan.do/v1', ...manifest }))
  return new ManagedCluster(place.lab, name)
}

export async function uids(cluster: ManagedCluster): Promise<readonly string[]> {
  return (await cluster.pods()).map(({ metadata }) => metadata.uid)
}

/** Waits until all these pods are gone and all members of the cluster are healthy again. @returns the leader */
export async function replaced(cluster: ManagedCluster, old: readonly string[]): Promise<string> {
  await eventually('the pods are replaced', async () => !(await uids(cluster)).some((uid) => old.includes(uid)))
  await shows(`sts/${cluster.name}`, '.status.readyReplicas', String((await cluster.read()).spec.numberOfInstances))
  return cluster.settled()
}

/** Returns the other member of a cluster with two members. */
export const otherThan = (member: string): string => member.replace(/\d$/, (last) => (last === '0' ? '1' : '0'))

/** Returns the names of the pooler pods. */
export const poolers = (): Promise<string> => field('pods -l=connection-pooler', '.items[*].metadata.name')

/** Waits for the end of a change of `router-password`. */
export function poolersForgetOldPasswords({ name }: ManagedCluster): Promise<unknown> {
  const variables = (): Promise<string> => field('pods -l=connection-pooler', '.items[*].spec.containers[0].env')
  return eventually('no pooler has an old password', async () => !(await variables()).includes(`${name}.applied`))
}
