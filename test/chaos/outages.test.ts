import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FaultRecord, Restriction, Write } from './history.ts'
import { outageLimitMs } from './outage-limit.ts'
import { outagesOf, untilRejoined } from './outages.ts'

/** Returns the outages of a history that has writes only at these seconds. `owed` is the part of an outage for which the cluster is blamed. */
function outages(
  atSeconds: readonly number[],
  faults: readonly FaultRecord[],
  replicas: readonly string[] = ['n2', 'n3'],
) {
  const rows = atSeconds.map((s, id): Write => {
    return { client: 'rows1', node: 'n1', id, sentAt: s * 1000, at: s * 1000, position: id, timeline: 1 }
  })
  const streams = [{ at: 0, primary: 'n1', replicas }]
  const found = outagesOf({ rows, transfers: [], appends: [], totals: [], streams }, faults)
  return found.map(({ ms, owedMs, faults: during }) => ({ s: ms / 1000, owed: owedMs / 1000, faults: during.length }))
}

function fault(fromSecond: number, toSecond: number, change: Partial<FaultRecord> = {}): FaultRecord {
  const times = { from: fromSecond * 1000, to: toSecond * 1000 }
  return { number: 1, kind: 'kill-host', on: 'n1', members: [], stores: [], isUnavoidable: false, ...times, ...change }
}

test('a gap of less than a second is no outage', () => {
  assert.deepEqual(outages([1, 1.9, 2.8], []), [])
})

test('the cluster is blamed for the whole of an outage during which no fault was injected', () => {
  assert.deepEqual(outages([1, 4], []), [{ s: 3, owed: 3, faults: 0 }])
})

test('with one member gone, the cluster is blamed for an outage from the start of the fault', () => {
  assert.deepEqual(outages([1, 9], [fault(2, 30, { members: ['n1'] })]), [{ s: 8, owed: 7, faults: 1 }])
})

test('the cluster is not blamed for the part of an outage during which the DCS has no majority', () => {
  const gone = fault(2, 20, { stores: ['etcd1', 'etcd2'] })
  assert.deepEqual(outages([1, 25], [gone]), [{ s: 24, owed: 5, faults: 1 }])
  assert.equal(outages([1, 25], [fault(1, 20, { stores: ['etcd1'] })])[0]?.owed, 24, 'one server is no majority')
})

test('with two of three members gone, the cluster is blamed for an outage only from when one of them is back', () => {
  const faults = [fault(2, 10, { members: ['n1'] }), fault(3, 20, { members: ['n2'] })]
  assert.equal(outages([1, 30], faults)[0]?.owed, 20)
})

test('the cluster is not blamed for the part of an outage during which only an absent member has the last commits', () => {
  const away = fault(2, 20, { members: ['n1'] })
  assert.equal(outages([1, 25], [away], [])[0]?.owed, 5)
  assert.equal(outages([1, 25], [away], ['n3'])[0]?.owed, 23)
})

test('a second fault during an outage splits that outage in two, and the cluster is blamed only for the longer part', () => {
  const faults = [fault(2, 60, { members: ['n1'] }), fault(12, 13, { kind: 'switchover' })]
  assert.equal(outages([1, 20], faults)[0]?.owed, 10)
})

test('the cluster is not blamed for the part of an outage during a fault under which no agent could keep it writable', () => {
  assert.equal(outages([1, 22], [fault(2, 20, { members: ['n1'], isUnavoidable: true })])[0]?.owed, 2)
})

test('when an outage in strict mode is judged, a former primary or an erased member is treated as absent until it streams again, but another standby only while its fault lasts', () => {
  const streams = [
    { at: 0, primary: 'n1', replicas: ['n2', 'n3'] },
    { at: 5000, primary: 'n2', replicas: ['n3'] },
    { at: 50_000, primary: 'n2', replicas: ['n1', 'n3'] },
  ]
  const owed = (...faults: FaultRecord[]) => outages([7, 60], untilRejoined(faults, streams))[0]?.owed
  const primaryLost = fault(2, 6, { members: ['n1'] })
  assert.equal(owed(primaryLost), 53, 'one former primary leaves a standby')
  assert.equal(owed(primaryLost, fault(7, 20, { members: ['n3'] })), 40)
  assert.equal(owed(primaryLost, fault(7, 20, { members: ['n2'] })), 10)
  const afterLossOf = (kind: string) => owed(fault(6, 7, { kind, members: ['n1'] }), fault(8, 60, { members: ['n3'] }))
  assert.deepEqual([afterLossOf('power-loss'), afterLossOf('rebuild-minority')], [52, 10])
})

/** The seconds of an outage from 1 to 30 s for which the cluster is blamed, if `lost` is away from 1 to 25 s. The primary is n1. */
function owedIn(restriction: Restriction, lost: string, replicas: readonly string[]): number | undefined {
  return outages([1, 30], [fault(0, 60, { restriction }), fault(1, 25, { members: [lost] })], replicas)[0]?.owed
}

test('the cluster is not blamed for an outage while no standby that may confirm commits is left', () => {
  const nosync = { member: 'n3', cannot: ['confirm'] } as const
  assert.deepEqual(
    [owedIn(nosync, 'n1', ['n2']), owedIn(nosync, 'n2', ['n2']), owedIn(nosync, 'n3', ['n2'])],
    [5, 5, 29],
  )
  assert.equal(
    owedIn({ member: 'n1', cannot: ['confirm'] }, 'n2', ['n2', 'n3']),
    29,
    'the tag of a primary does not count',
  )
})

test('the cluster is not blamed for an outage while only a member that may not lead has the last commits', () => {
  const nofailover = { member: 'n3', cannot: ['lead'] } as const
  assert.equal(owedIn(nofailover, 'n1', ['n3']), 5)
  assert.deepEqual([owedIn(nofailover, 'n1', ['n2']), owedIn(nofailover, 'n2', ['n2'])], [29, 29])
})

test('a cascading standby has to confirm commits unless its upstream is faulty', () => {
  const cascade = { member: 'n3', cannot: [], upstream: 'n2' }
  assert.deepEqual([owedIn(cascade, 'n1', ['n2']), owedIn(cascade, 'n2', ['n2'])], [29, 5])
})

test('only a state that restricts a member raises the limit on an outage, by the waits that it adds', () => {
  const settings = { mode: 'quorum', isStrict: true, ttlMs: 30_000, loopWaitMs: 4000, retryTimeoutMs: 9000 } as const
  const limit = (...cannot: Restriction['cannot']) =>
    outageLimitMs([{ kind: 'state', restriction: { member: 'n3', cannot } }], settings)
  assert.equal(outageLimitMs([{ kind: 'state' }], settings), 35_000)
  assert.deepEqual([limit('confirm'), limit('lead', 'confirm'), limit('lead')], [39_000, 39_000, 44_000])
})
