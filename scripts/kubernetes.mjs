// Where the tests take Kubernetes from: the folder KUBERNETES_BIN, or conda-forge's packages, installed once by micromamba.
// No distribution has the control plane. `node scripts/kubernetes.mjs` prints the folder, or says why there is none.
import { spawnSync } from 'node:child_process'
import { existsSync, rmSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const PACKAGES = ['kubernetes-server=1.34', 'kubernetes-client=1.34', 'kubernetes-helm=4']
const PROGRAMS = ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler', 'kubectl', 'helm']
/** The cache lies outside the checkout, because it is the same for all checkouts. */
const CACHE = join(homedir(), '.cache/matriarch/kubernetes')
const INSTALL_LIMIT_MS = 5 * 60_000

/** @returns `{ folder }` with all programs; `{ missing }`: why there is none, in one line */
export function findKubernetes() {
  const given = process.env.KUBERNETES_BIN
  const folder = given ?? join(CACHE, 'bin')
  const absent = PROGRAMS.filter((name) => !existsSync(join(folder, name)))
  if (absent.length === 0) return { folder }
  const missing = given === undefined ? install() : `KUBERNETES_BIN (${given}) has no ${absent.join(', ')}`
  return missing === null ? { folder } : { missing }
}

/** @returns why it failed; `null`: done */
function install() {
  process.stderr.write(`    installing Kubernetes into ${CACHE}, once\n`)
  rmSync(CACHE, { recursive: true, force: true })
  const args = ['create', '--quiet', '--yes', '--prefix', CACHE, '--channel', 'conda-forge', ...PACKAGES]
  const { status, stderr, error } = spawnSync('micromamba', args, { encoding: 'utf8', timeout: INSTALL_LIMIT_MS })
  if (status === 0) return null
  if (error?.code === 'ENOENT')
    return `install micromamba, or set KUBERNETES_BIN to a folder with ${PROGRAMS.join(', ')}`
  return `micromamba failed: ${error?.message ?? stderr.trim().split('\n').at(-1)}`
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { folder, missing } = findKubernetes()
  process.stdout.write(missing ? `there is no Kubernetes: ${missing}\n` : `${folder}\n`)
  process.exitCode = missing ? 1 : 0
}
