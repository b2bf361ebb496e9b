import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CrossSiteMode } from '../../cluster/settings/sites.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { orderBySite, votersBySite } from './by-site.ts'

/** A standby's name gives its site: `a1` is in site `a`, and `-1` in none. `!` marks a standby that has stalled. The primary is in site `a`. */
function chosen(
  mode: CrossSiteMode,
  names: string,
  quorumOf?: number,
  primarySite: string | null = 'a',
  zones: JsonObject = {},
): string {
  const standbys = names
    .split(' ')
    .map((name) => ({ name, site: name.startsWith('-') ? null : name.charAt(0), isDoubtful: name.endsWith('!') }))
  const policy = { mode, primarySite, zones }
  const ordered = orderBySite(policy, standbys)
  return (quorumOf === undefined ? ordered : votersBySite(policy, ordered, quorumOf)).map(({ name }) => name).join(' ')
}

const ALL = '-1 a1 b1 b2 a2 c1'

test('each cross-site mode ranks the candidates for synchronous standby by site, and keeps their order within a site', () => {
  assert.equal(chosen('any', ALL), ALL)
  assert.equal(chosen('local_only', ALL), 'a1 a2')
  assert.equal(chosen('remote_only', ALL), 'b1 b2 c1')
  assert.equal(chosen('prefer_local', ALL), 'a1 a2 -1 b1 b2 c1')
  assert.equal(chosen('prefer_remote', ALL), 'b1 b2 c1 -1 a1 a2')
  assert.equal(chosen('balanced', ALL), 'b1 c1 a1 b2 a2 -1')
})

test('a primary without a site ignores the cross-site mode', () => {
  assert.equal(chosen('remote_only', ALL, undefined, null), ALL)
  assert.equal(chosen('prefer_local', ALL, 1, null), ALL)
})

test('a stalled standby in the preferred site comes after healthy ones elsewhere', () => {
  assert.equal(chosen('prefer_remote', 'a1 b1!'), 'a1 b1!')
  assert.equal(chosen('balanced', 'a1 b1!'), 'a1 b1!')
  assert.equal(chosen('remote_only', 'a1 b1!'), 'b1!')
})

test('the quorum includes standbys of other sites only while the preferred sites have too few healthy ones', () => {
  assert.equal(chosen('prefer_remote', ALL, 1), 'b1 b2 c1')
  assert.equal(chosen('prefer_local', ALL, 3), 'a1 a2 -1')
  assert.equal(chosen('prefer_remote', 'a1 a2 b1!', 1), 'a1 b1!')
})

test('prefer_remote takes a standby in another zone first, and otherwise one in another site', () => {
  assert.equal(chosen('prefer_remote', ALL, undefined, 'a', { a: 'x', b: 'x', c: 'y' }), 'c1 b1 b2 -1 a1 a2')
  for (const zones of [
    { a: 'x', b: 'x', c: 'x' },
    { b: 'x', c: 'y' },
    { a: 'x', b: 'x' },
  ] as readonly JsonObject[]) {
    assert.equal(chosen('prefer_remote', ALL, undefined, 'a', zones), 'b1 b2 c1 -1 a1 a2')
    assert.equal(chosen('prefer_remote', ALL, 1, 'a', zones), 'b1 b2 c1')
  }
  assert.equal(chosen('remote_only', ALL, undefined, 'a', { a: 'x', b: 'x', c: 'y' }), 'b1 b2 c1')
})

test("a quorum has voters in the primary's zone only while the healthy ones elsewhere are too few", () => {
  const zones = { a: 'x', b: 'x', c: 'y' }
  assert.equal(chosen('prefer_remote', ALL, 1, 'a', zones), 'c1')
  assert.equal(chosen('prefer_remote', ALL, 2, 'a', zones), 'c1 b1')
  assert.equal(chosen('prefer_remote', 'a1 c1! b1 b2', 1, 'a', zones), 'b1 b2 c1!')
})
