import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../cluster/text/json.ts'
import { Kubectl } from './kubectl.ts'
import { type PsqlRequest, psql } from './psql.ts'

const pod = (name: string, role: string, ready = 'True', metadata: JsonObject = {}): JsonObject => ({
  metadata: { name, annotations: { status: JSON.stringify({ role, state: 'running' }) }, ...metadata },
  status: { conditions: [{ type: 'Ready', status: ready }] },
})

/** Runs the command `psql` in a namespace with the pods `items`, and returns the arguments with which it calls kubectl. */
async function run(items: readonly JsonObject[], request: Partial<PsqlRequest> = {}, hasTerminal = false) {
  let shown: readonly string[] = []
  const kubectl = Object.assign(new Kubectl([]), {
    get: () => Promise.resolve({ items }),
    show: (args: readonly string[]) => {
      shown = args
      return Promise.resolve(3)
    },
  })
  const invocation = { kubectl, name: 'shop', nowMs: 0, say: () => {}, waiting: null }
  assert.equal(await psql(invocation, { pod: undefined, isForReplica: false, args: [], ...request }, hasTerminal), 3)
  return shown
}

const target = async (...args: Parameters<typeof run>): Promise<string> =>
  (await run(...args)).join(' ').replace(/ -- .*/, '')

test('psql runs in the ready leader of this cluster, in a replica, or in the named pod', async () => {
  const pods = [
    pod('shop-a-0', 'primary'),
    pod('shop-0', 'primary', 'False'),
    pod('shop-1', 'replica', 'True', { deletionTimestamp: 'now' }),
    pod('shop-2', 'primary'),
    pod('shop-3', 'replica'),
  ]
  assert.equal(await target(pods), 'exec --stdin --container=postgres shop-2')
  assert.equal(await target(pods, { isForReplica: true }, true), 'exec --stdin --tty --container=postgres shop-3')
  assert.match(await target(pods, { pod: 'shop-0' }), /shop-0$/)
  assert.match(await target([pod('shop-1', 'standby_leader')]), /shop-1$/)
})

test('psql fails if no pod of the wanted role is ready, or if two pods claim to be the leader', async () => {
  await assert.rejects(run([pod('shop-0', 'replica')]), /shop has no ready leader/)
  await assert.rejects(run([pod('shop-0', 'primary')], { isForReplica: true }), /shop has no ready replica/)
  await assert.rejects(
    run([pod('shop-0', 'primary'), pod('shop-1', 'primary')]),
    /shop-0 and shop-1 each last reported/,
  )
})

test("psql's arguments are passed separately, and never become part of the shell script", async () => {
  const args = ['-c', `SELECT '$(id)'; "x"`]
  assert.deepEqual((await run([], { pod: 'shop-0', args })).slice(-3), ['psql', ...args])
})
