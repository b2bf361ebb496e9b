import type { ChildProcess } from 'node:child_process'
import { mkdirSync, mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { apiServerBinary, Kubernetes } from '../../test/harness/kubernetes.ts'
import { defineKinds } from '../../test/harness/operator/operator-lab.ts'
import { removeTree } from '../../test/harness/remove-tree.ts'
import { nameImage, startOperator } from './operator-process.ts'

/** The operator reads and probes the nodes of its pods, so they count for its memory. */
export const NODES = 100

/**
 * An API server and the operator, without controllers and kubelets: no pod ever runs.
 * @param kept a directory in which the objects outlast the run
 */
export async function withBareApi(
  work: (api: Kubernetes, operator: ChildProcess) => Promise<void>,
  kept?: string,
): Promise<void> {
  const binary = apiServerBinary()
  if (binary === null) throw new Error('there is no API server: node scripts/kubernetes.mjs installs it or says why')
  const folder = kept ?? mkdtempSync(join(tmpdir(), 'matriarch-fleet-'))
  mkdirSync(folder, { recursive: true, mode: 0o700 })
  const api = await Kubernetes.create({
    binary,
    etcd: process.env['ETCD'] ?? '/usr/bin/etcd',
    folder,
    services: '10.0.0.0/16',
  })
  try {
    await api.start()
    await defineKinds(api)
    await nameImage(api)
    // A kept directory has the nodes already, so a conflict is ignored.
    for (let i = 0; i < NODES; i++) await api.ask('POST', '/api/v1/nodes', { metadata: { name: `node${i}` } })
    const operator = startOperator(await api.kubeconfig())
    await work(api, operator).finally(() => operator.kill('SIGKILL'))
  } finally {
    await api.close()
    if (kept === undefined) await removeTree(folder)
  }
}
