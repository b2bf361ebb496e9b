// Runs scripts/end-to-end under the test harness's simulated kubelet, which enforces no memory limit and has no node to restart.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { kubernetesProgram } from '../harness/kubernetes.ts'
import { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { LEAN_KUBECTL, startImageLab } from '../harness/operator/operator-lab.ts'
import { until } from '../harness/wait.ts'
import { behaviour, eventually, place, run, useOperator } from './installation.ts'

useOperator({ start: startImageLab })

const SCRIPT = join('scripts', 'end-to-end')
const LIMIT_MS = 900_000

interface Outcome {
  readonly status: unknown
  readonly output: string
}

/** Runs the script. KUBECONFIG always names the test's API server, to prove that the script ignores this variable. */
async function endToEnd(...args: readonly string[]): Promise<Outcome> {
  const PATH = `${dirname(kubernetesProgram('kubectl') ?? '')}:${process.env['PATH']}`
  const env = { ...LEAN_KUBECTL, PATH, HOME: place.lab.folder, KUBECONFIG: await place.lab.api.kubeconfig() }
  const all = ['--image', 'lab', '--postgres', place.major, '--timeout', '300', '--skip', 'memory', ...args]
  return new Promise((resolve) => {
    execFile(SCRIPT, all, { env, timeout: LIMIT_MS }, (error, out, complaints) =>
      resolve({ status: error ? error.code : 0, output: out + complaints }),
    )
  })
}

const inLab = async (...args: readonly string[]): Promise<Outcome> =>
  endToEnd('--kubeconfig', await place.lab.api.kubeconfig(), ...args)
const outsideNamespaces = (): Promise<string> => run('get namespaces,crd,clusterroles,clusterrolebindings -o=name')

/** Runs the script with a --restart-node command that waits until `restart` has restarted the node. */
async function withRestart(namespace: string, restart: (node: string) => Promise<unknown>): Promise<Outcome> {
  const file = join(place.lab.folder, 'restart')
  const command = `echo "$1" > ${file}.new; mv ${file}.new ${file}; while [ -e ${file} ]; do sleep 0.2; done`
  let hasEnded = false
  const outcome = inLab('--namespace', namespace, '--restart-node', command).finally(() => {
    hasEnded = true
  })
  await until('the script asks for the restart', LIMIT_MS, async () => hasEnded || existsSync(file))
  if (!hasEnded) await restart(readFileSync(file, 'utf8').trim()).finally(() => rmSync(file))
  return outcome
}

async function killContainersOn(node: string): Promise<void> {
  const pods = await run(`get pods -A --field-selector=spec.nodeName=${node} -o=jsonpath={.items[*].metadata.name}`)
  for (const pod of pods.split(' ')) place.lab.nodes.pod(pod)?.container()?.signal('SIGKILL')
}

behaviour(
  'the script refuses to run if it gets no kubeconfig, the CRDs are missing, or its namespace exists already',
  async () => {
    const isRefused = async (outcome: Promise<Outcome>, reason: RegExp): Promise<void> => {
      const { status, output } = await outcome
      assert.match(output, reason)
      assert.equal(status, 2)
    }
    const empty = join(place.lab.folder, 'empty')
    writeFileSync(empty, '')
    const before = await outsideNamespaces()
    await isRefused(endToEnd('--skip', 'node'), /--kubeconfig: expected a file/)
    await isRefused(endToEnd('--skip', 'node', '--kubeconfig', empty), /names no server/)
    await isRefused(inLab(), /expected --restart-node COMMAND, or --skip node/)
    await isRefused(inLab('--skip', 'node'), /does not serve the operator's kinds/)
    assert.equal(await outsideNamespaces(), before)
    await run('apply -f charts/matriarch-operator/crds/')
    await run('wait --for=condition=Established --timeout=120s crd --all')
    await isRefused(inLab('--skip', 'node', '--namespace', 'default'), /cannot create the namespace default/)
  },
)

behaviour('all steps of the script pass, except for the skipped memory step, and nothing stays behind', async () => {
  const before = await outsideNamespaces()
  const { status, output } = await withRestart('passes', killContainersOn)
  assert.equal(status, 0, output)
  for (const step of ['create', 'failover', 'node', 'backup', 'restore'])
    assert.match(output, new RegExp(`${step}: PASSED: \\w+ has all [1-9]\\d+ acknowledged rows`))
  assert.match(output, /memory: SKIPPED.*end: PASSED, without: memory\n$/s)
  assert.equal(await outsideNamespaces(), before)
})

behaviour(
  'if one acknowledged row is lost, the script fails that step, exits with 1 and keeps its namespace',
  async () => {
    const outcome = inLab('--namespace', 'loses', '--skip', 'node')
    await eventually('a row is deleted', async () => {
      const id = /^acknowledged (\w+)$/m.exec(await run('logs -n loses writer'))?.[1]
      const primary = await run('get -n loses pg/orders -o=jsonpath={.status.currentPrimary}')
      return (
        (await new ManagedCluster(place.lab, 'orders').ask(primary, `DELETE FROM written WHERE id = '${id}'`)) ===
        'DELETE 1'
      )
    }).catch(async (error: unknown) => assert.fail(`${String(error)}\n${(await outcome).output}`))
    const { status, output } = await outcome
    // The script may have read the rows for the first time just before the deletion.
    assert.match(output, /(create|failover): FAILED: orders lacks 1 of \d+ acknowledged rows/)
    assert.equal(status, 1)
    assert.equal(await run('get namespace loses -o=name'), 'namespace/loses\n')
  },
)
