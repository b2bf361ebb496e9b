import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { dirname, resolve } from 'node:path'
import { after, before, test } from 'node:test'
import type { JsonObject } from '../../src/cluster/text/json.ts'
import { isGenerationObserved } from '../../src/operator/core/kubernetes.ts'
import { kubernetesProgram, NAMESPACE } from '../harness/kubernetes.ts'
import { CLUSTERS, ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { LEAN_KUBECTL, type OperatorLab, startImageLab } from '../harness/operator/operator-lab.ts'
import type { Image } from '../harness/pods/container.ts'
import { whyNoPods } from '../harness/pods/permission.ts'
import { sleep, until } from '../harness/wait.ts'
import { textAt } from '../support/json-paths.ts'

const LIMIT_MS = 300_000
const program = kubernetesProgram('kubectl')
const skip =
  program === null ? 'there is no Kubernetes: node scripts/kubernetes.mjs installs it or says why' : await whyNoPods()

/** A volume that all pods share, as with NFS, and the backups in it. */
export const WITH_BACKUPS = {
  env: [
    { name: 'WALG_FILE_PREFIX', value: '/backups/$(SCOPE)/{major}' },
    { name: 'BACKUP_TOOL', value: 'pgbackrest' },
  ],
  additionalVolumes: [
    { name: 'backups', mountPath: '/backups', volumeSource: { persistentVolumeClaim: { claimName: 'backups' } } },
  ],
}

let site: OperatorLab
let kubeconfig: string
let hasFailed = false

/** Starts a Kubernetes for the tests that a file declares with `story`. @param extend adds to the image */
export function useKubernetes(extend?: (image: Image) => Image): void {
  before(async () => {
    if (skip) return
    site = await startImageLab(extend)
    kubeconfig = await site.lab.api.kubeconfig()
    const spec = { accessModes: ['ReadWriteMany'], resources: { requests: { storage: '1Gi' } } }
    await site.lab.api.call('POST', `${NAMESPACE}/persistentvolumeclaims`, { metadata: { name: 'backups' }, spec })
  })
  after(() => site?.close())
}

/** Declares a test in the Kubernetes of this file. Each test continues where the one before has ended. */
export function story(title: string, tell: () => Promise<void>): void {
  test(title, { skip, timeout: 3 * LIMIT_MS }, async () => {
    assert(!hasFailed, 'an earlier story has failed')
    await tell().catch(async (error: unknown) => {
      hasFailed = true
      const objects = await run('kubectl get pg,pgbackup,pgschedule,pods -o wide').catch(String)
      throw new Error(`${String(error)}\n${objects}\n${site.lab.logTails(25)}`, { cause: error })
    })
  })
}

/** Runs a shell line with kubectl, its plugin and helm. @returns its output @throws with its error message */
export function run(line: string, input = ''): Promise<string> {
  const PATH = [resolve('bin'), dirname(program ?? ''), process.env['PATH']].join(':')
  const options = { env: { ...LEAN_KUBECTL, PATH, KUBECONFIG: kubeconfig, HOME: site.lab.folder }, timeout: LIMIT_MS }
  return new Promise((done, fail) => {
    const child = execFile('sh', ['-c', line], options, (error, out) =>
      error ? fail(new Error(error.message + out)) : done(out),
    )
    child.stdin?.on('error', () => undefined).end(input)
  })
}

export function applyCluster(name: string, spec: object, metadata: object = {}): Promise<string> {
  const least = {
    numberOfInstances: 1,
    postgresql: { version: site.major },
    volume: { size: '1Gi' },
    patroni: { loop_wait: 3, ttl: 120, retry_timeout: 40 },
  }
  const manifest = {
    apiVersion: 'acid.zalan.do/v1',
    kind: 'postgresql',
    metadata: { name, ...metadata },
    spec: { ...least, ...spec },
  }
  return run('kubectl apply -f -', JSON.stringify(manifest))
}

const PAUSE_MS = 200

/** Waits until a field of the cluster's status fits, for the manifest as it is now. @returns the cluster */
export function statusSays(name: string, field: string, wanted: RegExp): Promise<JsonObject> {
  return until(`${field} of ${name} is ${wanted}`, LIMIT_MS, async () => {
    await sleep(PAUSE_MS)
    const cluster = (await site.lab.api.ask('GET', `${CLUSTERS}/${name}`))?.json as JsonObject
    return isGenerationObserved(cluster) && wanted.test(textAt(cluster, 'status', ...field.split('.'))) && cluster
  })
}

/** Waits until the status of `orders` asks for the user's consent, and runs the `kubectl annotate` command with which that status ends. */
export async function agree(question: RegExp): Promise<void> {
  const reason = textAt(await statusSays('orders', 'reason', question), 'status', 'reason')
  await run(reason.slice(reason.indexOf('kubectl annotate')))
}

/** @returns the leader */
export async function running(name: string): Promise<string> {
  return textAt(await statusSays(name, 'PostgresClusterStatus', /^Running$/), 'status', 'currentPrimary')
}

/** Runs SQL in a pod. Returns `null` on failure. */
export function ask(pod: string, sql: string): Promise<string | null> {
  return new ManagedCluster(site.lab, pod.replace(/-\d+$/, '')).ask(pod, sql)
}

export async function answers(pod: string, sql: string, wanted: string): Promise<void> {
  await until(`${pod} answers ${wanted} to ${sql}`, LIMIT_MS, async () => {
    await sleep(PAUSE_MS)
    return (await ask(pod, sql)) === wanted
  })
}

export const major = (): string => site.major

/** Runs a command in the first container of a pod. Returns `null` on failure. */
export function inPod(pod: string, command: readonly string[]): Promise<string | null> {
  return site.lab.container(pod).run(command, LIMIT_MS)
}
