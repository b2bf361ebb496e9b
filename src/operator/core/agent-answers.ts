// The parts of the agents' documents that the operator uses. An agent may be Patroni's, or run in an image of the user's choice.

import * as v from 'valibot'
import { type Json, parseJson } from '../../cluster/text/json.ts'
import { goodItems, listOf, type Output, object, or, orAbsent, orNull, read } from '../../cluster/text/schema.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { stored } from './kinds/field.ts'
import { annotationOf, type Pod } from './kubernetes.ts'

const [string, number, boolean] = [v.string(), v.number(), v.boolean()]
/** Another module reads this part. */
const anything = v.custom<Json>((value) => value !== undefined)

const MEMBER_KEY = stored({
  role: string,
  state: string,
  replication_state: string,
  timeline: number,
  site: string,
  version: string,
  pending_restart: anything,
  problems: anything,
  overload: anything,
})
export type MemberKey = Output<typeof MEMBER_KEY>

/** Returns the member key that the pod's agent has published in an annotation. */
export function memberKeyOf(pod: Pod | undefined): MemberKey {
  return read(MEMBER_KEY, parseJson(annotationOf(pod, 'status'))) ?? {}
}

export const saysPrimary = (pod: Pod): boolean => ['primary', 'master'].includes(memberKeyOf(pod).role ?? '')

const TAKEOVER = stored({ can: boolean, unknown: anything, onlyBySwitchover: anything })

/** The answer to `GET /dashboard/state`. */
export const AGENT_STATE = stored({
  verdict: stored({ code: string, sentence: string }),
  lockOwner: string,
  settings: stored({ sync: string, strict: boolean }),
  sync: stored({ voters: goodItems(string), quorum: number }),
  members: goodItems(stored({ name: string, answers: boolean, takeover: TAKEOVER })),
  /** Each says whether `writes` would `stop` or `continue` without one host. */
  forecasts: goodItems(stored({ host: string, writes: string, because: string })),
  problems: anything,
})
export type AgentState = Output<typeof AGENT_STATE>

const amount = orNull(v.pipe(number, v.minValue(0)))
const DISK = object({
  of: string,
  free_bytes: amount,
  total_bytes: amount,
  full_in_ms: amount,
  retained_by: or(string, ''),
  retained_bytes: amount,
})

/** The answer to `GET /dashboard/member`. */
export const MEMBER_REPORT = stored({ dashboard: stored({ disks: goodItems(DISK) }), problems: anything })

const word = or(
  v.pipe(
    string,
    v.transform((text) => inOneLine(text, 100)),
  ),
  '',
)
const isSet = or(boolean, false)
const STORED_BACKUP = object({
  label: word,
  type: word,
  started_at: word,
  finished_at: word,
  size: or(number, 0),
  has_errors: isSet,
  is_inherited: isSet,
})

/** The leader's answer to `GET /backups`. */
export const BACKUP_REPORT = object({
  makes_backups: v.literal(true),
  failure: orNull(object({ reason: string })),
  asked_at: word,
  running: orNull(object({})),
  archiving: orNull(object({ state: word, last_archived_at: orAbsent(anything) })),
  series: or(object({ id: word, version: word }), { id: '', version: '' }),
  restorable_from: word,
  recovery_window: orAbsent(anything),
  backups: listOf(STORED_BACKUP),
})
