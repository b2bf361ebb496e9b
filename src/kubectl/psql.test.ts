import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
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
    capture: () => Promise.resolve({ out: JSON.stringify({ items }), complaint: null }),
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

test("psql gets the superuser's password only for the local socket, in a private file that leaves no trace", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'psql-'))
  t.after(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'psql'), '#!/bin/sh\nstat -Lc %a "$PGPASSFILE"; cat "$PGPASSFILE"; echo "[$PGPASSWORD]"', {
    mode: 0o755,
  })
  const shown = await run([], { pod: 'shop-0' })
  const env = {
    PATH: `${folder}:/usr/bin:/bin`,
    TMPDIR: folder,
    PGUSER_SUPERUSER: 'postgres',
    PGPASSWORD_SUPERUSER: "a:b\\c $(d)'",
  }
  const output = execFileSync('sh', shown.slice(shown.indexOf('sh') + 1), { env, encoding: 'utf8' })
  assert.equal(output, "600\n/run/postgresql:*:*:postgres:a\\:b\\\\c $(d)'\n[]\n")
  assert.deepEqual(readdirSync(folder), ['psql'])
})

test("psql's arguments are passed separately, and never become part of the shell script", async () => {
  const args = ['-c', `SELECT '$(id)'; "x"`]
  assert.deepEqual((await run([], { pod: 'shop-0', args })).slice(-3), ['psql', ...args])
})
