import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../keys/stored.ts'
import { viewFromKeys } from '../keys/view.ts'
import { printJson } from '../text/json.ts'
import * as s from '../text/schema.ts'
import { lsn, ZERO_LSN } from '../wal/lsn.ts'
import { timeline } from '../wal/timeline.ts'
import { runOf, walEnd } from '../wal/wal-end.ts'
import { parseVote, Vote, voteOf } from './vote.ts'

const RESTARTED = {
  receivedLsn: ZERO_LSN,
  replayedLsn: lsn(500),
  postmasterStartTime: 'noon',
  walReceiver: null,
  activity: { startupWait: null, checkpointerPid: 7 },
}
const KEYS = {
  leader: 'b',
  sync: printJson({ leader: 'a', sync_standby: 'b,c', quorum: 1 }),
  'members/a': printJson({ conn_url: 'postgres://a:5432/postgres' }),
  'members/b': printJson({ conn_url: 'postgres://[::1]:5433/postgres' }),
}
const viewOf = (keys: Readonly<Record<string, string>>): ReturnType<typeof viewFromKeys> =>
  viewFromKeys(
    new Map(Object.entries(keys).map(([key, text]) => [key, { text, version: version('1'), session: null }])),
  )
const view = viewOf(KEYS)
const VOTER = { view, proof: { run: runOf(RESTARTED), end: walEnd(900) }, isIncomplete: false }

test("a standby's vote reports the last known end of its WAL, or its received LSN if that is higher, but no position once a backend crash has restarted the server's processes", () => {
  assert.equal(voteOf(RESTARTED, VOTER).walEnd, 900)
  assert.equal(voteOf({ ...RESTARTED, receivedLsn: lsn(950) }, VOTER).walEnd, 950)
  assert.equal(voteOf({ ...RESTARTED, activity: { startupWait: null, checkpointerPid: 8 } }, VOTER).walEnd, null)
  assert.equal(voteOf(RESTARTED, { ...VOTER, proof: null }).walEnd, null)
})

test('a vote has no WAL position if the data directory may lack WAL, or if the agent does not know yet whether it does', () => {
  assert.equal(voteOf(RESTARTED, { ...VOTER, isIncomplete: true }).walEnd, null)
  assert.equal(voteOf(RESTARTED, { ...VOTER, isIncomplete: null }).walEnd, null)
})

test('a vote says that the standby follows the new leader only when neither primary_conninfo nor the WAL receiver points at the old primary', () => {
  const [old, winner] = [
    { host: 'a', port: '5432' },
    { host: '::1', port: '5433' },
  ]
  const follows = (configuredSender: typeof old | null, sender: typeof old | null) =>
    voteOf({ ...RESTARTED, configuredSender, walReceiver: sender && { status: 'streaming', sender } }, VOTER).follows
  assert.deepEqual(
    [follows(old, null), follows(winner, old), follows({ host: 'x', port: '1' }, null)],
    [null, null, null],
  )
  assert.deepEqual([follows(winner, winner), follows(winner, null), follows(null, null)], ['b', 'b', 'b'])
})

test('a standby that still points at the old primary does not claim to follow the new leader, even if the sync key names another leader that was never promoted', () => {
  const follows = (role: string): string | null => {
    const keys = {
      ...KEYS,
      sync: printJson({ leader: 'c', sync_standby: 'a,b', quorum: 1 }),
      'members/a': printJson({ conn_url: 'postgres://a:5432/postgres', role }),
    }
    return voteOf({ ...RESTARTED, configuredSender: { host: 'a', port: '5432' } }, { ...VOTER, view: viewOf(keys) })
      .follows
  }
  assert.deepEqual(['primary', 'promoted', 'replica'].map(follows), [null, null, 'b'])
})

test('a vote is read back as it was printed, and a malformed position is unknown', () => {
  const vote = voteOf(RESTARTED, VOTER)
  assert.deepEqual(parseVote(s.print(Vote, vote)), vote)
  assert.equal(parseVote({ wal_end: -1 })?.walEnd, null)
  assert.equal(parseVote(undefined), null)
})

test('a vote includes the replayed position with its timeline, but not after the server has restarted', () => {
  const replayed = { lsn: lsn(800), timeline: timeline(1) }
  const voter = { ...VOTER, proof: { ...VOTER.proof, replayed } }
  assert.deepEqual(parseVote(s.print(Vote, voteOf(RESTARTED, voter)))?.replayed, replayed)
  assert.equal(voteOf({ ...RESTARTED, postmasterStartTime: 'later' }, voter).replayed, undefined)
})

test("a vote carries a timeline that the standby's agent knows of but the DCS lacks, as after a restore of the DCS, and otherwise omits that field", () => {
  const heard = (voter: Parameters<typeof voteOf>[1]) =>
    parseVote(s.print(Vote, voteOf(RESTARTED, voter)))?.heardTimeline
  assert.deepEqual([heard({ ...VOTER, heardTimeline: timeline(3) }), heard(VOTER)], [3, undefined])
})
