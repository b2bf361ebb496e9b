import { chmodSync, mkdtempSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { exitAfterOutput } from '../../../src/system/exit.ts'
import { type OperatorLab, startOperatorLab } from '../operator/operator-lab.ts'
import { stagePrograms } from '../programs.ts'
import { removeTree } from '../remove-tree.ts'
import { memberImage } from './image.ts'
import { KubernetesLab } from './kubernetes-lab.ts'
import { whyNoPods } from './permission.ts'

const USAGE = `usage: npm run lab -- kubernetes [--operator] [FILE...]

A Kubernetes of this machine alone, until Ctrl-C: the real control plane, three nodes, and pods that are processes in namespaces. It
applies the files and says how \`kubectl\` finds it. Whatever image a pod names, it gets this machine's PostgreSQL and this checkout.
So a manifest must name that version in postgresql.version. \`kubectl exec\` does not work: connect to the address of a pod.

  --operator   the operator is installed, and pods get the programs of our container image
`

async function main(args: readonly string[]): Promise<number> {
  const files = args.filter((arg) => arg !== '--operator')
  if (files.some((file) => file.startsWith('-'))) {
    process.stdout.write(USAGE)
    return files.includes('--help') ? 0 : 2
  }
  const obstacle = await whyNoPods()
  if (obstacle !== false) throw new Error(obstacle)
  const ended = new Promise((resolve) => {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, resolve)
  })
  const { lab, close } = await (args.includes('--operator') ? startOperatorLab() : startPlainLab())
  try {
    for (const file of files) await lab.apply(readFileSync(file, 'utf8'))
    process.stdout.write(`export KUBECONFIG=${await lab.api.kubeconfig()}\nLogs of containers: ${lab.folder}/logs\n`)
    await ended
    return 0
  } finally {
    await close()
  }
}

async function startPlainLab(): Promise<Pick<OperatorLab, 'lab' | 'close'>> {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-image-'))
  chmodSync(folder, 0o755)
  const programs = stagePrograms(process.cwd(), join(folder, 'program'), { name: 'postgres', uid: 101, gid: 103 })
  const nodes = ['node1', 'node2', 'node3']
  const lab = await KubernetesLab.start({ nodes, images: () => memberImage(programs), etcd: programs.etcd })
  return { lab, close: () => lab.close().then(() => removeTree(folder)) }
}

main(process.argv.slice(2)).then(
  (code) => exitAfterOutput(code),
  (error: unknown) => {
    process.stderr.write(`kubernetes: ${error instanceof Error ? error.message : String(error)}\n`)
    exitAfterOutput(1)
  },
)
