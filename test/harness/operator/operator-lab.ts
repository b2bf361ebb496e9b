import { execFile } from 'node:child_process'
import { chmodSync, mkdtempSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { type Kubernetes, kubernetesProgram } from '../kubernetes.ts'
import type { Image } from '../pods/container.ts'
import { memberImage } from '../pods/image.ts'
import { KubernetesLab } from '../pods/kubernetes-lab.ts'
import { type Programs, stagePrograms } from '../programs.ts'
import { removeTree } from '../remove-tree.ts'

const run = promisify(execFile)
const KUBECTL_MS = 300_000
/** These variables save kubectl a good part of its CPU time, most of which goes into its start. */
export const LEAN_KUBECTL = { GOGC: 'off', GOMAXPROCS: '1' } as const

/** With these settings a deleted manifest takes its claims and Secrets along. */
export const DELETING = { enable_persistent_volume_claim_deletion: 'true', enable_secrets_deletion: 'true' } as const

export interface OperatorLab {
  readonly lab: KubernetesLab
  readonly programs: Programs
  /** The major version of this machine's PostgreSQL, which is the only one that pods have. */
  readonly major: string
  readonly close: () => Promise<void>
}

/** Starts three nodes whose pods get our image. @param extend adds to the image */
export async function startImageLab(extend = (image: Image, _name: string): Image => image): Promise<OperatorLab> {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-image-'))
  chmodSync(folder, 0o755)
  const programs = stagePrograms(process.cwd(), join(folder, 'program'), { name: 'postgres', uid: 101, gid: 103 })
  const nodes = ['node1', 'node2', 'node3']
  const lab = await KubernetesLab.start({
    nodes,
    images: (name) => extend(memberImage(programs), name),
    etcd: programs.etcd,
  })
  const close = (): Promise<void> => lab.close().then(() => removeTree(folder))
  return { lab, programs, major: programs.postgresBin.split('/').at(-2) ?? '', close }
}

/** Starts the image lab and installs the operator from `examples/operator`. @param settings more entries of its ConfigMap */
export async function startOperatorLab(
  settings: Readonly<Record<string, string>> = {},
  extend?: (image: Image, name: string) => Image,
): Promise<OperatorLab> {
  const entries = Object.entries(settings).map(([key, value]) => `  ${key}: ${JSON.stringify(value)}\n`)
  const objects = readFileSync('examples/operator/operator.yaml', 'utf8').replace(/^data:\n/m, `$&${entries.join('')}`)
  const started = await startImageLab(extend)
  const { lab, close } = started
  try {
    await defineKinds(lab.api)
    await kubectl(lab.api, ['apply', '--validate=false', '-f', '-'], objects)
  } catch (error) {
    await close()
    throw error
  }
  return started
}

/** Installs the operator's custom resource definitions. */
export async function defineKinds(api: Kubernetes): Promise<void> {
  const { stdout } = await run(process.execPath, ['dist/operator.cjs', 'definition'])
  await kubectl(api, ['apply', '--validate=false', '-f', '-'], stdout)
  await kubectl(api, ['wait', '--for=condition=Established', '--timeout=120s', 'crd', '--all'])
}

/** @returns the output of kubectl @throws with its error message when it fails */
export async function kubectl(api: Kubernetes, args: readonly string[], input = ''): Promise<string> {
  const config = await api.kubeconfig()
  const all = [`--kubeconfig=${config}`, `--cache-dir=${config}.cache`, ...args]
  const env = { ...process.env, ...LEAN_KUBECTL }
  const running = run(kubernetesProgram('kubectl') ?? 'kubectl', all, { timeout: KUBECTL_MS, env })
  running.child.stdin?.on('error', () => {}).end(input)
  return (await running).stdout
}
