// Four nodes with real kubelets. Node 0 is tainted, and has the control plane, DNS and the clients.
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { pauseImage } from '../../scripts/provision/node-runtime.ts'
import { sh } from '../harness/checkouts.ts'
import { commandsOfManual } from '../harness/operator/manual.ts'
import { command } from '../harness/shell.ts'
import { sleep, until } from '../harness/wait.ts'
import { ControlPlane, kubectl } from './control-plane.ts'
import { serveNames } from './dns.ts'
import { archivesIn, imageOf } from './images.ts'
import { Machine, VOLUMES } from './machine.ts'
import { createSwitch, NUMBERS } from './network.ts'
import { holds, type Resource } from './objects.ts'

export const OPERATOR = 'postgres-operator'

export interface Lab {
  readonly plane: ControlPlane
  /** The three nodes that take pods. */
  readonly workers: readonly Machine[]
}

/** @param folder what `enclose` returned */
export async function startLab(folder: string, graceSeconds?: number): Promise<Lab> {
  for (const path of ['/run', join(folder, 'memory')]) await command(['mount', '--mkdir', '-t', 'tmpfs', 'tmpfs', path])
  await createSwitch()
  const plane = await ControlPlane.start(folder, graceSeconds)
  serveNames(plane)
  const first = new Machine(0, folder)
  const workers = NUMBERS.slice(1).map((number) => new Machine(number, folder))
  await first.boot()
  await first.importImage(pauseImage())
  for (const name of readdirSync(archivesIn(folder))) await first.importImage(join(archivesIn(folder), name))
  const items = [STORAGE_CLASS, ...workers.flatMap(({ name }) => VOLUMES.map((path, i) => volume(name, i, path)))]
  await Promise.all([
    ...workers.map((machine) => machine.copyImages(first).then(() => machine.boot())),
    kubectl('create -f -', JSON.stringify({ apiVersion: 'v1', kind: 'List', items })),
  ])
  await until('all nodes are ready', 180_000, async () => {
    await sleep(250)
    return (
      (await plane.list<Resource>('/api/v1/nodes')).filter((node) => holds(node, 'Ready')).length === NUMBERS.length
    )
  })
  return { plane, workers }
}

/** Installs the operator with the `helm install` command of that checkout's manual. */
export async function installChart(checkout = '.', image = imageOf()): Promise<void> {
  await runFromManual(checkout, /^helm install .*--create-namespace/, image)
}

export async function runFromManual(checkout: string, block: RegExp, image: string): Promise<void> {
  await sh(checkout, commandsOfManual(checkout, block, image))
}

const STORAGE_CLASS = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  metadata: { name: 'local', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } },
  provisioner: 'kubernetes.io/no-provisioner',
  volumeBindingMode: 'WaitForFirstConsumer',
}

function volume(node: string, index: number, path: string): object {
  const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'In', values: [node] }]
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name: `${node}-${index}` },
    spec: {
      storageClassName: 'local',
      capacity: { storage: '10Gi' },
      accessModes: ['ReadWriteOnce'],
      local: { path },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
    },
  }
}
