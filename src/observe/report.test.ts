import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Version } from '../cluster/keys/stored.ts'
import { viewFromKeys } from '../cluster/keys/view.ts'
import { adjustedTiming, clusterSettings } from '../cluster/settings/settings.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import type { Instant } from '../cluster/time.ts'
import { reportText } from './print.ts'
import { type Heartbeat, Recorder, readMeasured } from './record.ts'
import { type ObserverMeasurements, type Report, reportOf } from './report.ts'

const BEAT: Heartbeat = { run: 'first', serverDownMs: null }

interface Phase {
  readonly seconds: number
  /** The holder of the leader lock, or `null` if the lock is free. If this is `undefined`, the DCS does not answer. */
  readonly lock?: string | null
  readonly beat?: Heartbeat | 'refused'
  readonly failover?: JsonObject
}

const CALM: Phase = { seconds: 60, lock: 'n1', beat: BEAT }
const TAKEOVER: readonly Phase[] = [
  { seconds: 1, lock: null },
  { seconds: 1, lock: 'n2' },
]

/** Runs an observer through these phases, with a read of the DCS each second and a heartbeat each 200 ms. */
function testimony(phases: readonly Phase[], dynamic: JsonObject = {}): ObserverMeasurements {
  const settings = clusterSettings(dynamic, adjustedTiming(dynamic).timing)
  const recorder = new Recorder('n3', 0 as Instant)
  let now = 0
  for (const { seconds, lock, beat, failover } of phases) {
    const keys = Object.entries({ leader: lock, failover: failover && JSON.stringify(failover) }).flatMap(
      ([key, text]) => (text ? [[key, { text, version: '1' as Version, session: null }] as const] : []),
    )
    for (const began = now; now < began + seconds * 1000; now += 200) {
      if (lock !== undefined && now % 1000 === 0)
        recorder.recordView(viewFromKeys(new Map(keys)), settings, now as Instant, now)
      const isDown = typeof beat === 'object' && beat.serverDownMs !== null
      if (beat) recorder.recordHeartbeat('n1', isDown ? { ...beat, serverDownMs: now - began } : beat, now as Instant)
    }
  }
  const measured = readMeasured(recorder.measured(now as Instant))
  assert.ok(measured)
  return { ...measured, troubles: [], migration: [], obstacle: null, latent_faults: [] }
}

function report(...said: readonly (ObserverMeasurements | string)[]): Report {
  const observers = new Map(said.map((one, i) => [`n${i + 2}`, one]))
  return reportOf({ scope: 'orders', reportedBy: 'n2', wallMs: 1e12, dynamic: {}, observers, cluster: null })
}

const gains = ({ leader_changes }: Report): unknown =>
  leader_changes.map((one) => [one.cause, one.detected_sooner_seconds])

const LOST: readonly Phase[] = [CALM, { seconds: 25, lock: 'n1' }, ...TAKEOVER]
const CRASH: readonly Phase[] = [CALM, { seconds: 8, lock: 'n1', beat: { ...BEAT, serverDownMs: 0 } }, ...TAKEOVER]
const LATER = { leader: 'n1', scheduled_at: '2100-01-01T00:00:00+00:00' }

const CASES: readonly (readonly [title: string, phases: readonly Phase[], expected: unknown, dynamic?: JsonObject])[] =
  [
    [
      'for a lost host, the failover time that Matriarch would save is computed from its last heartbeat to the last DCS read that showed its lock',
      LOST,
      ['silent', 22.7],
    ],
    [
      'no gain in failover time is claimed for a host that is lost during a pause',
      LOST,
      ['silent', null],
      { pause: true },
    ],
    [
      'a gain in failover time is claimed for a crash of PostgreSQL if primary_start_timeout is 0',
      CRASH,
      ['server_ended', 7],
      { primary_start_timeout: 0 },
    ],
    [
      'no gain in failover time is claimed for a crash of PostgreSQL in which Patroni ended too',
      CRASH,
      ['server_ended', null],
      { primary_start_timeout: 0, loop_wait: 2 },
    ],
    [
      'no gain in failover time is claimed for a crash after which Matriarch, like Patroni, would first try to restart PostgreSQL',
      CRASH,
      ['server_ended', null],
    ],
    [
      'no gain in failover time is claimed for a switchover',
      [CALM, { ...CALM, seconds: 2, failover: { leader: 'n1' } }, ...TAKEOVER],
      ['requested', null],
    ],
    [
      'a switchover that is scheduled for later is not reported as the cause of a change of leader',
      [{ ...CALM, failover: LATER }, ...TAKEOVER],
      ['other', null],
    ],
    [
      'a crash from which the server has recovered is not reported as the cause of a later change of leader',
      [...CRASH.slice(0, 2), CALM, ...TAKEOVER],
      ['other', null],
    ],
    [
      "if the leader's observer was stopped and refuses heartbeats, the leader's host is not reported as lost",
      [CALM, { seconds: 25, lock: 'n1', beat: 'refused' }, ...TAKEOVER],
      ['unobserved', null],
    ],
    [
      "if heartbeats ended long before a change of leader, the leader's host is not reported as lost",
      [CALM, { seconds: 600, lock: 'n1' }, ...TAKEOVER],
      ['unobserved', null],
    ],
    [
      'no cause is given for a change of leader that happened while the observer could not read the DCS',
      [CALM, { seconds: 40, beat: BEAT }, ...TAKEOVER],
      ['unobserved', null],
    ],
    [
      'a gap in the reads of the DCS shortens the claimed gain in failover time',
      [CALM, { seconds: 5, lock: 'n1' }, { seconds: 20 }, ...TAKEOVER],
      ['silent', 2.7],
    ],
  ]

for (const [title, phases, expected, dynamic] of CASES)
  test(title, () => assert.deepEqual(gains(report(testimony(phases, dynamic))), [expected]))

test('a host is not reported as lost if one observer lost its heartbeats but another still received them', () => {
  const both = report(testimony(LOST), testimony([{ ...CALM, seconds: 85 }, ...TAKEOVER]))
  assert.deepEqual(gains(both), [['other', null]])
  assert.deepEqual(both.leader_changes[0]?.seen_by, ['n2', 'n3'])
})

test("a gap in the leader's heartbeats raises the smallest safe fast_failover_timeout, and so lowers the failover time that the report says Matriarch would save", () => {
  const found = report(testimony([CALM, { seconds: 2, lock: 'n1' }, ...LOST]))
  assert.equal(found.heartbeat_silences.smallest_safe_timeout, 4.4)
  assert.deepEqual(gains(found), [['silent', 19.8]])
})

test('no gain in failover time is claimed if no fast_failover_timeout is safe, or fast failover could not be armed', () => {
  const noisy = report(testimony([CALM, { seconds: 6, lock: 'n1' }, ...LOST]))
  assert.match(reportText(noisy), /timeout: none.*\n.*\n.*would not be active[^]*No gain is claimed/)
  assert.deepEqual(gains(report({ ...testimony(LOST), obstacle: 'watchdog.mode is required' })), [['silent', null]])
})

test("a restart of the leader's observer and a DCS outage are reported as gaps in the observation, not as silences of the leader", () => {
  const again = { ...BEAT, run: 'second' }
  const phases: Phase[] = [
    CALM,
    { seconds: 20, lock: 'n1', beat: 'refused' },
    { seconds: 10, beat: again },
    { ...CALM, beat: again },
  ]
  const { observers, heartbeat_silences } = report(testimony(phases))
  assert.deepEqual([observers[0]?.heartbeat_gap_seconds, observers[0]?.dcs_gap_seconds], [20.4, 11])
  assert.equal(heartbeat_silences.longest[0]?.seconds, 0.2)
})

test('without heartbeats or an answer from the DCS, the report gives the safe timeout as unknown, and names the observer that is missing', () => {
  const text = reportText(report(testimony([{ seconds: 60, lock: 'n1' }]), 'timed out'))
  assert.match(text, /n3: MISSING.*timed out[^]*fast_failover_timeout: unknown[^]*unknown: the DCS does not answer/)
})

test('a safe fast_failover_timeout below 1 s is said to need a synchronous mode, and the gain is computed with the default timeout', () => {
  const found = report(testimony(LOST))
  assert.match(reportText(found), /timeout: 0.5 s.*\n.*needs a synchronous mode/)
  assert.equal(found.fast_failover.assumed_timeout, 1.5)
})
