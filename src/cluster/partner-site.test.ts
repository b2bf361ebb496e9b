import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseHistory } from './keys/history.ts'
import type { StoredValue } from './keys/stored.ts'
import { type OwnHistory, parsePartnerSite, serversOf, takeoverBy } from './partner-site.ts'
import { parseTimelineHistory, timeline } from './wal/timeline.ts'

type Switches = Readonly<Record<number, number>>

const switchesOf = (ends: Switches) =>
  parseTimelineHistory(
    Object.entries(ends)
      .map(([id, lsn]) => `${id}\t0/${lsn.toString(16)}\tpromoted`)
      .join('\n'),
  )

/** A site on timeline `on`. `recorded` is the history in its DCS, and `local` the history in the member's data directory. */
function site(on: number | null, local: Switches, recorded: Switches | null = local): OwnHistory {
  const text = JSON.stringify(Object.entries(recorded ?? {}).map(([id, lsn]) => [Number(id), lsn, 'promoted']))
  return {
    systemIdentifier: '7',
    recorded: recorded && parseHistory({ text, version: '1' } as StoredValue),
    local: on === null ? null : { timeline: timeline(on), switches: switchesOf(local) },
    followed: null,
  }
}

const leftAt = (own: OwnHistory, partner: Switches, systemIdentifier = '7'): number | null =>
  takeoverBy({ systemIdentifier, history: switchesOf(partner) }, own)?.timeline ?? null

test('a partner whose timeline forked from the present timeline of this site is recognized as having taken over, even after further failovers in the partner', () => {
  assert.equal(leftAt(site(1, {}, null), { 1: 100 }), 1)
  assert.equal(leftAt(site(2, { 1: 100 }), { 1: 100, 2: 200, 3: 300 }), 2)
})

test('a member with outdated data or none detects a takeover by the partner from the timeline history in its DCS', () => {
  assert.equal(leftAt(site(1, {}, { 1: 100 }), { 1: 100, 2: 200 }), 2)
  assert.equal(leftAt(site(null, {}, { 1: 100 }), { 1: 100, 2: 200 }), 2)
  assert.equal(leftAt(site(1, {}, { 1: 100 }), { 1: 150, 2: 200 }), null)
  assert.equal(leftAt(site(null, {}, null), { 1: 100 }), null)
})

test('a timeline number that a promotion skipped neither hides a takeover by the partner nor is mistaken for one', () => {
  assert.equal(leftAt(site(3, { 1: 100 }, { 1: 100, 2: 100 }), { 1: 100, 3: 200 }), 3)
  assert.equal(leftAt(site(2, { 1: 100 }), { 1: 100, 3: 200 }), null)
})

test('a takeover is recognized even if a PITR has made a later timeline fork at a lower LSN than an earlier one', () => {
  assert.equal(leftAt(site(2, { 1: 100 }), { 1: 100, 2: 200, 3: 50 }), 2)
  assert.equal(leftAt(site(3, { 1: 100, 2: 50 }), { 1: 100, 2: 50, 3: 70 }), 3)
})

test('a partner with another system identifier is never recognized as having taken over', () => {
  assert.equal(leftAt(site(1, {}), { 1: 100 }, '8'), null)
})

test('the promoted site does not mistake the lost site for a partner that has taken over, even if the lost site has a primary again', () => {
  const promoted = site(2, { 1: 100 })
  for (const lost of [{}, { 1: 100 }, { 1: 150 }, { 1: 150, 2: 200 }]) assert.equal(leftAt(promoted, lost), null)
})

test('partner_site is ignored without a host, its port defaults to 5432, and a single port applies to all hosts', () => {
  for (const value of [undefined, 'west', {}, { port: 5432 }]) assert.equal(parsePartnerSite(value), null)
  assert.deepEqual(parsePartnerSite({ host: 'a' }), { host: 'a', port: '5432', primarySlotName: null })
  const addresses = (host: string, port: string) => serversOf({ host, port }).map((one) => `${one.host}:${one.port}`)
  assert.deepEqual(addresses('a, b', '6000'), ['a:6000', 'b:6000'])
  assert.deepEqual(addresses('a,b,', '1,2'), ['a:1', 'b:2'])
})
