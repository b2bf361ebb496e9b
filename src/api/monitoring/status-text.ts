import type { MemberStatus } from '../../ports/control.ts'
import { shownReport } from '../access/shown.ts'
import { spacedJson } from '../spaced-json.ts'
import { type ServerQueryResult, statusDocument, takeMemberSnapshot } from './snapshot.ts'

/**
 * Says for each field whether the status document (the body of `GET /patroni` and of the health checks) shows it. A change of any other field must
 * not invalidate the cache.
 */
const IS_SHOWN: Readonly<Record<keyof MemberStatus, boolean>> = {
  name: true,
  scope: true,
  site: true,
  version: true,
  role: true,
  state: true,
  stateSince: false,
  holdsLock: false,
  isClosed: false,
  awaitsStandbys: false,
  onDeadTimeline: false,
  view: true,
  dcsLastSeen: true,
  settings: true,
  dynamicConfig: false,
  configuredTags: false,
  effectiveTags: true,
  pendingRestart: true,
  problems: true,
  ignoredSettings: true,
  progress: true,
  silences: true,
  archiving: false,
  backups: false,
  scheduledRestart: true,
  failsafeActive: true,
  watchdogFailed: true,
  partnerRecord: true,
  systemIdentifier: true,
  serverVersion: true,
  walOnDisk: true,
  walProof: true,
  isIncomplete: true,
  heardTimeline: true,
  promotionFailed: true,
  seesPrimary: true,
  wait: false,
  localTimeline: true,
  nextRunAt: false,
  longAction: false,
  postmasterAlive: false,
  failsafeTopology: false,
  cloneProgress: true,
  logQueue: true,
  cycles: false,
  divergedWal: false,
}
const SHOWN = (Object.keys(IS_SHOWN) as (keyof MemberStatus)[]).filter((key) => IS_SHOWN[key])

/** The status document for a caller that may write, and for any other. They are equal unless it quotes something. */
export interface StatusTexts {
  readonly whole: string
  readonly shown: string
}

/** Caches the serialized status document, because thousands of health checks may ask between two changes of this member. */
export class StatusText {
  #cached: {
    readonly status: MemberStatus
    readonly queryResult: ServerQueryResult
    readonly texts: StatusTexts
  } | null = null

  of(status: MemberStatus, queryResult: ServerQueryResult): StatusTexts {
    if (
      this.#cached &&
      isSameQueryResult(this.#cached.queryResult, queryResult) &&
      isSameStatus(this.#cached.status, status)
    )
      return this.#cached.texts
    const document = statusDocument(takeMemberSnapshot(status, queryResult))
    const texts = { whole: spacedJson(document), shown: spacedJson(shownReport(document)) }
    this.#cached = { status, queryResult, texts }
    return texts
  }
}

function isSameQueryResult(one: ServerQueryResult, other: ServerQueryResult): boolean {
  if (one.kind === 'observed' && other.kind === 'observed') return one.observation === other.observation
  return one.kind === other.kind
}

/**
 * The fields are immutable, so most are compared by identity. The small ones are compared by value, because the agent creates them anew for each
 * call.
 */
function isSameStatus(one: MemberStatus, other: MemberStatus): boolean {
  return (
    one === other ||
    SHOWN.every((key) => one[key] === other[key] || (COMPARED_BY_VALUE.has(key) && isDeepEqual(one[key], other[key])))
  )
}

const COMPARED_BY_VALUE: ReadonlySet<keyof MemberStatus> = new Set([
  'effectiveTags',
  'pendingRestart',
  'scheduledRestart',
  'partnerRecord',
  'cloneProgress',
  'logQueue',
])

/** Compares two values deeply. A different order of keys is a difference, because it changes the serialized status document. */
function isDeepEqual(one: unknown, other: unknown): boolean {
  if (one === other) return true
  if (typeof one !== 'object' || typeof other !== 'object' || one === null || other === null) return false
  const keys = Object.keys(one)
  const others = Object.keys(other)
  return (
    keys.length === others.length &&
    Array.isArray(one) === Array.isArray(other) &&
    keys.every((key, i) => key === others[i] && isDeepEqual(one[key as never], other[key as never]))
  )
}
