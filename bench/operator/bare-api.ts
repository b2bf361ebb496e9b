import type { ChildProcess } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { apiServerBinary, Kubernetes } from '../../test/harness/kubernetes.ts'
import { defineKinds } from '../../test/harness/operator/operator-lab.ts'
import { removeTree } from '../../test/harness/remove-tree.ts'
import { nameImage, startOperator } from './operator-process.ts'

/** An API server and the operator, without controllers and nodes: no pod ever runs. */
export async function withBareApi(work: (api: Kubernetes, operator: ChildProcess) => Promise<void>): Promise<void> {
  const binary = apiServerBinary()
  if (binary === null) throw new Error('there is no API server: node scripts/kubernetes.mjs installs it or says why')
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-fleet-'))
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
    const operator = startOperator(await api.kubeconfig())
    await work(api, operator).finally(() => operator.kill('SIGKILL'))
  } finally {
    await api.close()
    await removeTree(folder)
  }
}
