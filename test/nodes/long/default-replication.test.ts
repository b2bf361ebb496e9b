// A manifest that names no mode loses no acknowledged commit, also of clients on the primary's own node. It runs on real kubelets.
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { hasCgroupV1 } from '../../../scripts/provision/node-runtime.ts'
import { CREATE_LEDGER, READ_LEDGER, writeThrough } from '../../harness/local-clients.ts'
import { query } from '../../harness/sql.ts'
import { enclose } from '../enclosure.ts'
import { replaced } from '../faults.ts'
import { installChart, type Lab, startLab } from '../lab.ts'
import type { Machine } from '../machine.ts'
import { plug, unplug } from '../network.ts'
import { CLUSTER } from '../observer.ts'
import { Scene } from '../scene.ts'

const DEADLINE_MS = 3000

const skip = !hasCgroupV1() && 'this machine has no cgroup v1'
const folder = skip ? null : await enclose()
let lab: Lab

before(async () => {
  if (folder === null) return
  lab = await startLab(folder)
  await installChart()
})

const FAULTS: Record<
  string,
  readonly [begin: (node: Machine) => Promise<unknown>, heal: (node: Machine) => Promise<unknown>]
> = {
  partition: [({ number }) => unplug(number), ({ number }) => plug(number)],
  'power cut': [(node) => node.powerOff(), (node) => node.boot()],
}

describe('three members', { skip }, () => {
  let scene: Scene

  before(async () => {
    scene = new Scene(lab, 'default')
    await scene.start(DEADLINE_MS)
  })
  after(() => scene.clients.stop())

  for (const [fault, [begin, heal]] of Object.entries(FAULTS))
    test(`a ${fault} of the primary's node loses no acknowledged commit, also of clients that cancel after 1 s`, async (t) => {
      const primary = await scene.settle()
      const node = scene.machineOf(primary)
      const service = await scene.address(CLUSTER, 'app', CLUSTER)
      const superuser = await scene.address(CLUSTER, 'postgres', 'postgres')
      await query(service, CREATE_LEDGER)
      await scene.until('a cancel cannot end the wait of a commit', async () =>
        /matriarch_commit_wait/.test(JSON.stringify(await query(superuser, 'SHOW session_preload_libraries'))),
      )
      const since = performance.now()
      const client = `host=${primary.status?.podIP} dbname=${CLUSTER} user=app password=${service.password}`
      const acknowledged = await writeThrough(
        (script) => node.inNetwork(script),
        client,
        async () => {
          await begin(node)
          await replaced(scene, primary)
        },
      )
      const rows = await scene.until('the rows are read', () => query(service, READ_LEDGER))
      const outcome = await scene.outcome(since)
      await heal(node)
      const found = new Set(rows.map(({ id }) => String(id)))
      t.diagnostic(JSON.stringify({ ...outcome, acknowledgedOnTheNode: acknowledged.length }))
      assert.deepEqual([acknowledged.filter((id) => !found.has(id)), outcome.lost], [[], 0])
    })
})
