// Tests the return of a node that was cut off from the API server while its pod, the primary in failsafe mode, was evicted.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { hasCgroupV1 } from '../../../scripts/provision/node-runtime.ts'
import { command } from '../../harness/shell.ts'
import { sleep } from '../../harness/wait.ts'
import { kubectl } from '../control-plane.ts'
import { enclose, LOGS } from '../enclosure.ts'
import { replaced } from '../faults.ts'
import { installChart, startLab } from '../lab.ts'
import { API_PORT, addressOf, barFromApi, podsOf } from '../network.ts'
import { Scene } from '../scene.ts'

const DEADLINE_MS = 1000
const UNTIL_EVICTION_MS = 25_000
const UNTIL_RETURN_MS = 50_000

const skip = !hasCgroupV1() && 'this machine has no cgroup v1'
const folder = skip ? null : await enclose()
let scene: Scene

before(async () => {
  if (folder === null) return
  const lab = await startLab(folder)
  await installChart()
  scene = new Scene(lab, 'asynchronous')
  await scene.start(DEADLINE_MS)
})

after(() => folder === null || scene.clients.stop())

/**
 * Cuts both directions. Otherwise the eviction can still reach the kubelet, over a watch that needs no acknowledgement yet.
 * @returns a function that ends the cut
 */
async function cutFromApi(node: number): Promise<() => Promise<unknown>> {
  const addresses = [addressOf(node), podsOf(node)]
  const rule = ['OUTPUT', '-d', addresses.join(), '-p', 'tcp', '--sport', String(API_PORT), '-j', 'DROP']
  const admit = await barFromApi(addresses, 'DROP')
  await command(['iptables', '--wait', '-I', ...rule])
  return () => command(['iptables', '--wait', '-D', ...rule]).then(admit)
}

test('a primary whose node returns after its eviction releases its replicas, and one takes over with every row', {
  skip,
}, async (t) => {
  const primary = await scene.settle()
  const { name } = primary.metadata
  const { number } = scene.machineOf(primary)
  // The kubelet removes the log together with the pod.
  const oldLog = kubectl(`logs --follow --since=1s ${name}`).catch(String)
  const { timeline } = scene
  const since = performance.now()
  const admit = await cutFromApi(number)
  try {
    await sleep(UNTIL_EVICTION_MS)
    await kubectl(`delete pod ${name} --wait=false`)
    await sleep(UNTIL_RETURN_MS)
    await scene.writes()
    assert.equal(scene.timeline, timeline, 'the old primary takes writes until its node returns')
  } finally {
    await admit()
  }
  const successor = await replaced(scene, primary)
  const load = readFileSync('/proc/loadavg', 'utf8').split(' ')[0]
  const newLog = await kubectl(
    `logs --since=${Math.ceil((performance.now() - since) / 1000)}s ${successor.metadata.name}`,
  )
  writeFileSync(join(LOGS, 'return-old.log'), await oldLog)
  writeFileSync(join(LOGS, 'return-new.log'), newLog)
  await scene.settle()
  await scene.writes()
  const outcome = await scene.outcome(since)
  t.diagnostic(`writes stopped for ${outcome.gapMs} ms at a load of ${load}: ${JSON.stringify(outcome)}`)
  assert.deepEqual([outcome.lost, outcome.byDeposedPrimary, outcome.promotions], [0, 0, 1])
  // The successor's log need not show this. If the agent was back before the kubelet, its member key has already ended the promise.
  assert.match(await oldLog, new RegExp(`Released ${successor.metadata.name} from its failsafe consent`))
})
