import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import type { AnnotationChanges } from './objects.ts'
import type { RoleLabels } from './options.ts'

/** While a member is in one of these states, its pod has the bootstrap labels. */
const BOOTSTRAP_STATES = [
  'initializing new cluster',
  'running custom bootstrap script',
  'starting after custom bootstrap',
  'creating replica',
]

const MemberKey = s.lazy(() => s.object({ state: s.or(s.anyText, ''), role: s.or(s.anyText, '') }))

/**
 * The labels of a member's pod, by which Services choose the primary or the replicas.
 * @param text the value of the member's key
 * @param isLeader whether the member has the lock
 */
export function podLabels(text: string, isLeader: boolean, options: RoleLabels): AnnotationChanges {
  const { state, role } = s.readFields(MemberKey, parseJson(text))
  const isBootstrapping = BOOTSTRAP_STATES.includes(state)
  const [value, temporary] = roleValues(state, role, isLeader, options)
  return {
    ...Object.fromEntries(
      Object.entries(options.bootstrap).map(([label, given]) => [label, isBootstrapping ? given : null]),
    ),
    ...(options.temporary === null ? {} : { [options.temporary]: temporary }),
    [options.label]: value,
  }
}

/** Returns the value of the role label, and that of `tmp_role_label`, which ignores the configured values. `null` removes a label. */
function roleValues(
  state: string,
  role: string,
  isLeader: boolean,
  { leader, follower, standbyLeader }: RoleLabels,
): readonly [string | null, string | null] {
  if (isLeader) return [role === 'standby_leader' ? standbyLeader : leader, 'primary']
  if (state !== 'running' || role === 'primary' || role === 'master' || role === '') return [null, null]
  return [role === 'replica' ? follower : role, role]
}
