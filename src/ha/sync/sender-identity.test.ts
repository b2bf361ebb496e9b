import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberDataFrom } from '../../cluster/keys/member.ts'
import { version } from '../../cluster/keys/stored.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Instant } from '../../cluster/time.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import type { WalSender } from '../../ports/postgres-sql.ts'
import { judgeSenderIdentity, type NameFacts, type SenderNameState } from './sender-identity.ts'

const sender = (pid: number, slotName: string | null, clientAddr = 'nat', at = 100) =>
  ({ pid, slotName, clientAddr, state: 'streaming', flushLsn: at, writeLsn: at }) as WalSender

const member = (more: JsonObject = {}) => ({
  name: 'b',
  version: version('1'),
  session: null,
  data: memberDataFrom({ conn_url: 'postgres://b/x', role: 'replica', xlog_location: 100, ...more }),
})

/** Runs one cycle for each argument, 10 s apart, and returns each cycle's verdict on whether the WAL senders named `b` belong to the member `b`. */
function verdicts(usesSlots: boolean, ...cycles: Partial<NameFacts>[]) {
  let use: SenderNameState | undefined
  return cycles.map((cycle, i) => {
    const usual = { name: 'b', member: member(), cascades: false, senders: [], walEnd: lsn(100), patienceMs: 20_000 }
    use = judgeSenderIdentity(use, { ...usual, usesSlots, isNewPrimary: false, now: (i * 10_000) as Instant, ...cycle })
    return use.verdict
  })
}

const real = { senders: [sender(1, 'b')] }
const newWal = member({ xlog_location: 101 })

test("using the member's slot proves that a WAL sender is that member, even while the member's agent is down", () => {
  assert.deepEqual(verdicts(true, real, { senders: [sender(2, 'b')], member: null }), ['proven', 'proven'])
})

test("a WAL sender with a member's name but without its slot is rejected at once, whether or not the real member is connected too", () => {
  const foreign = sender(2, null)
  const found = verdicts(true, real, { senders: [sender(1, 'b'), foreign] }, { senders: [foreign] }, real)
  assert.deepEqual(found, ['proven', 'duplicate', 'unproven', 'proven'])
})

test("a WAL sender that uses a member's slot from a new address is accepted only when the member key shows new WAL or a new conn_url", () => {
  const senders = [sender(2, 'b', 'elsewhere')]
  assert.deepEqual(verdicts(true, real, { senders }, { senders, member: newWal }), ['proven', 'pending', 'proven'])
  assert.deepEqual(verdicts(true, real, { senders }, { senders }, { senders }).slice(2), ['pending', 'unproven'])
  assert.equal(verdicts(true, real, { senders, member: null })[1], 'unproven')
  assert.equal(verdicts(true, real, { senders, member: member({ conn_url: 'postgres://c/x' }) })[1], 'proven')
})

test("without slots, a WAL sender is accepted as a member's only when that member reports WAL that was written after the sender connected", () => {
  const one = { senders: [sender(1, null)] }
  assert.deepEqual(verdicts(false, one, { ...one, member: newWal }), ['pending', 'proven'])
  assert.deepEqual(verdicts(false, one, one, one), ['pending', 'pending', 'unproven'])
  assert.deepEqual(verdicts(false, { ...one, member: null }), ['unproven'])
  const restoring = member({ xlog_location: 101, replication_state: 'in archive recovery' })
  for (const otherSource of [{ member: restoring }, { member: newWal, cascades: true }])
    assert.equal(verdicts(false, one, { ...one, ...otherSource })[1], 'pending')
})

test("when one of two WAL senders with a member's name disconnects, WAL that the member received earlier does not verify the remaining one", () => {
  const both = { senders: [sender(1, null), sender(2, null)] }
  const left = { senders: [sender(2, null)], member: newWal, walEnd: lsn(101) }
  assert.deepEqual(verdicts(false, both, left, left), ['duplicate', 'unproven', 'unproven'])
})

test('a standby that reconnects after a reboot is not taken for a foreign standby because its old, silent connection is still open', () => {
  const old = { senders: [sender(1, null)] }
  const back = { senders: [sender(1, null), sender(2, null, 'nat', 150)], walEnd: lsn(150) }
  const found = verdicts(false, old, { ...old, member: newWal }, back, {
    ...back,
    member: member({ xlog_location: 151 }),
  })
  assert.deepEqual(found, ['pending', 'proven', 'pending', 'proven'])
})

test('a WAL sender from a new address is rejected at the deadline for verifying its identity, even if it keeps reconnecting', () => {
  const cycles = [2, 3, 4].map((pid) => ({ senders: [sender(pid, 'b', 'elsewhere')] }))
  assert.deepEqual(verdicts(true, real, ...cycles), ['proven', 'pending', 'pending', 'unproven'])
})

test("a WAL sender without the member's slot is tolerated just after a promotion, and rejected if it still has no slot afterwards", () => {
  const senders = [sender(2, null)]
  assert.deepEqual(verdicts(true, { senders, isNewPrimary: true }, real), ['pending', 'proven'])
  assert.deepEqual(verdicts(true, { senders, isNewPrimary: true }, { senders }), ['pending', 'unproven'])
})

const withoutSlot = { senders: [sender(1, null)] }
const provenWithoutSlot = [withoutSlot, { ...withoutSlot, member: newWal }]

test('without slots, a standby that reconnects from any address while its old connection is still open is accepted once it reports new WAL', () => {
  for (const address of ['nat', 'elsewhere']) {
    // The old connection replied once more before the link failed.
    const both = { senders: [sender(1, null, 'nat', 110), sender(2, null, address, 150)], walEnd: lsn(150) }
    const told = { ...both, member: member({ xlog_location: 151 }) }
    const found = verdicts(false, ...provenWithoutSlot, both, both, both, told)
    assert.deepEqual(found.slice(2), ['pending', 'pending', 'pending', 'proven'])
  }
})

test("without slots, a second WAL sender with a member's name is a duplicate once the first one shows progress again, or at the deadline for verifying it", () => {
  const both = (at: number) => ({ senders: [sender(1, null, 'nat', at), sender(2, null, 'nat', at)] })
  assert.deepEqual(verdicts(false, ...provenWithoutSlot, both(100), both(110)).slice(2), ['pending', 'duplicate'])
  assert.equal(verdicts(false, ...provenWithoutSlot, both(100), both(100), both(100))[4], 'duplicate')
})
