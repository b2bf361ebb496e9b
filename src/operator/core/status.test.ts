import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listAt, textAt } from '../../../test/support/json-paths.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { statusEvents } from './events.ts'
import { API_VERSION } from './kubernetes.ts'
import { parseManifest } from './manifest/parse-manifest.ts'
import { printMoment } from './moments.ts'
import { judgeSlowQuery } from './slow-query.ts'
import { clusterStatus, type StatusFacts } from './status.ts'
import { readClaim, unfinishedExpansion } from './storage/claims.ts'

const RUNNING = { PostgresClusterStatus: 'Running', observedGeneration: 1 }
const POD = {
  name: 'db-0',
  uid: '',
  ordinal: 0,
  isCurrent: true,
  isReady: true,
  isEnding: false,
  isOnDrainedNode: false,
  trouble: null,
  problems: [],
}

/** Builds the status of a healthy cluster with one member, apart from these facts. */
function statusAt(
  seconds: number,
  previous: JsonObject,
  facts: Partial<StatusFacts>,
  numberOfInstances = 1,
): JsonObject {
  const spec = { numberOfInstances, postgresql: { version: '17' }, volume: { size: '20Gi' } }
  const metadata = { name: 'db', namespace: 'a', generation: 1 }
  const parsed = parseManifest({ apiVersion: API_VERSION, kind: 'postgresql', metadata, spec })
  assert.ok(parsed.kind === 'manifest')
  const healthy = {
    manifest: parsed.manifest,
    pods: [POD],
    members: [{ name: 'db-0', isLeader: true, isSynchronous: false, isHealthy: true, lagBytes: null }],
    verdict: { writes: 'yes', message: '' },
    step: { kind: 'nothing' },
    restarts: [],
    poolers: [],
    majorVersion: '17',
    volumeSize: '20Gi',
    failures: [],
  } as const
  return clusterStatus({ ...healthy, previous, ...facts }, printMoment(seconds * 1000))
}

const wordOf = (status: JsonObject): string => textAt(status, 'PostgresClusterStatus')
const stateOf = (status: JsonObject, type: string): string =>
  textAt(
    listAt(status, 'conditions').find((one) => textAt(one, 'type') === type),
    'status',
  )
const warnings = (before: JsonObject, now: JsonObject): string =>
  statusEvents(before, now, null)
    .flatMap(({ type, reason }) => (type === 'Warning' ? reason : []))
    .join()

test('an unfinished expansion shows in VolumesExpanded and in the reason, and causes one Warning after five minutes', () => {
  const withCapacity = (storage: string): Partial<StatusFacts> => {
    const spec = { resources: { requests: { storage: '20Gi' } } }
    const claim = readClaim(
      { metadata: { name: 'pgdata-db-0' }, spec, status: { phase: 'Bound', capacity: { storage } } },
      'db',
    )
    assert.ok(claim)
    return { unexpanded: [unfinishedExpansion(claim) ?? []].flat() }
  }
  let previous: JsonObject = RUNNING
  const seen = (
    [
      [0, '10Gi'],
      [299, '10Gi'],
      [300, '10Gi'],
      [315, '10Gi'],
      [330, '21Gi'],
    ] as const
  ).map(([seconds, capacity]) => {
    const before = previous
    previous = statusAt(seconds, before, withCapacity(capacity))
    assert.deepEqual([wordOf(previous), previous['volumeSize']], ['Running', '20Gi'])
    assert.equal(
      /pgdata-db-0 has 10Gi, and its expansion to 20Gi/.test(textAt(previous, 'reason')),
      capacity === '10Gi',
    )
    return stateOf(previous, 'VolumesExpanded') + warnings(before, previous)
  })
  assert.deepEqual(seen, ['False', 'False', 'FalseExpansionOverdue', 'False', 'True'])
})

test('BestEffort pods cause one Warning and a condition of their own, and leave the cluster Ready and ProblemFree', () => {
  const facts = { pods: [{ ...POD, isBestEffort: true }] }
  const first = statusAt(0, RUNNING, facts)
  assert.deepEqual(
    ['ResourcesRequested', 'Ready', 'ProblemFree'].map((type) => stateOf(first, type)),
    ['False', 'True', 'True'],
  )
  assert.deepEqual([warnings(RUNNING, first), warnings(first, statusAt(9, first, facts))], ['BestEffort', ''])
  assert.equal(stateOf(statusAt(9, first, {}), 'ResourcesRequested'), '')
})

test('a cluster at 0 members stays Running and Ready, and says that it is hibernated', () => {
  const status = statusAt(0, RUNNING, { pods: [], members: null, verdict: null }, 0)
  assert.deepEqual([wordOf(status), status['phase'], stateOf(status, 'Ready')], ['Running', 'Stopped', 'True'])
  assert.match(textAt(status, 'reason'), /^0 of 0 members run; the cluster is hibernated/)
})

const TIMEOUT = 'users and databases: database template1: timeout expired'

/** @param attempts the time of each reconcile in seconds, and how its SQL has failed */
function wordsAfter(first: JsonObject, ...attempts: readonly (readonly [number, string | null])[]): string {
  let previous = first
  const words = attempts.map(([seconds, failure]) => {
    const slowQuery =
      failure === null
        ? null
        : judgeSlowQuery({ text: failure, errors: failure.split('; ') }, previous, {
            generation: 1,
            nowMs: seconds * 1000,
          })
    const failures = failure === null || slowQuery?.isOverdue === false ? [] : [failure]
    previous = statusAt(seconds, previous, { slowQuery, failures })
    return wordOf(previous)
  })
  return words.join(' ')
}

test("timeouts of the operator's SQL fail a running cluster only after a minute without a success, and other errors at once", () => {
  assert.equal(
    wordsAfter(
      RUNNING,
      [0, TIMEOUT],
      [9, null],
      [70, TIMEOUT],
      [129, TIMEOUT],
      [130, TIMEOUT],
      [139, TIMEOUT],
      [148, null],
    ),
    'Running Running Running Running UpdateFailed UpdateFailed Running',
  )
  assert.equal(wordsAfter(RUNNING, [0, `${TIMEOUT}; user app: permission denied`]), 'UpdateFailed')
})

test('a new or changed cluster is not Running while the SQL for its users and databases times out', () => {
  assert.equal(wordsAfter({}, [0, TIMEOUT], [9, TIMEOUT], [18, null]), 'Creating Creating Running')
  assert.equal(
    wordsAfter({ ...RUNNING, observedGeneration: 0 }, [0, TIMEOUT], [9, TIMEOUT], [18, null]),
    'Updating Updating Running',
  )
})
