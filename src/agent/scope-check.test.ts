import assert from 'node:assert/strict'
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { ManualClock } from '../api/testing/clocks.ts'
import { keptLog, viewOf } from '../api/testing/fake-agent.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { type OwnPlace, ScopeCheck } from './scope-check.ts'

const folder = mkdtempSync(join(tmpdir(), 'matriarch-scope-'))
after(() => rmSync(folder, { recursive: true }))

const N2 = { 'members/n2': { api_url: 'http://n2/patroni' } }
const PRIMARY = { role: 'primary', database_system_identifier: '7', patroni: { scope: 'c1', name: 'n2' } }

function checkAt(place: OwnPlace, answer: JsonObject | null = null): ScopeCheck {
  const ask = async () =>
    answer
      ? ({ kind: 'answered', status: 200, body: JSON.stringify(answer) } as const)
      : ({ kind: 'silent', reason: 'timeout' } as const)
  return new ScopeCheck({ place: () => place, ask, clock: new ManualClock(), log: keptLog() })
}

/** The data of n1 in the scope c1, whose other member has left the DCS since. */
async function member(): Promise<OwnPlace> {
  const dataDir = mkdtempSync(join(folder, 'data-'))
  mkdirSync(join(dataDir, 'global'))
  writeFileSync(join(dataDir, 'global', 'pg_control'), '')
  const place = { name: 'n1', scope: 'c1', namespace: '/service', dataDir, apiUrl: 'http://n1/patroni' }
  const check = checkAt(place)
  for (const members of [N2, {}]) await check.remember(viewOf({ initialize: '7', ...members }), 100)
  return place
}

const objection = (place: OwnPlace, answer: JsonObject | null, keys: JsonObject = {}, isStandbyCluster = false) =>
  checkAt(place, answer).objection(viewOf(keys), isStandbyCluster, new AbortController().signal)

test('data are refused in another scope or namespace while an old member leads or could take over', async () => {
  const own = await member()
  assert.equal(await objection(own, PRIMARY), null)
  for (const place of [
    { ...own, scope: 'c2' },
    { ...own, namespace: '/c2' },
  ])
    for (const answer of [PRIMARY, { ...PRIMARY, pause: true }, { ...PRIMARY, role: 'replica' }])
      assert.match(
        (await objection(place, answer)) ?? '',
        /c2".* belong to scope "c1".*"n2" still runs.*matriarch.scope.json/,
      )
})

test('a rename goes ahead if the old members are silent, paused replicas, renamed, or of another database', async () => {
  const place = { ...(await member()), scope: 'c2' }
  const renamed = { ...PRIMARY, patroni: { scope: 'c2' } }
  for (const answer of [
    null,
    { ...PRIMARY, role: 'replica', pause: true },
    renamed,
    { ...PRIMARY, database_system_identifier: '8' },
  ])
    assert.equal(await objection(place, answer), null)
  for (const keys of [N2, { leader: 'n3' }]) assert.equal(await objection(place, PRIMARY, keys), null)
})

test('a copy of the directory, or of the whole machine, is not bound by the record', async () => {
  const place = { ...(await member()), scope: 'c2' }
  const dataDir = join(folder, 'copy')
  cpSync(place.dataDir, dataDir, { recursive: true })
  for (const copy of [{ dataDir }, { apiUrl: 'http://staging/patroni' }])
    assert.equal(await objection({ ...place, ...copy }, PRIMARY), null)
})

test('a former member may begin a standby cluster beside its source', async () => {
  assert.equal(await objection({ ...(await member()), scope: 'c2' }, PRIMARY, {}, true), null)
})
