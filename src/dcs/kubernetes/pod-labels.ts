import { isObject, parseJson } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'
import type { AnnotationChanges } from './objects.ts'
import type { RoleLabels } from './options.ts'

/** While a member is in one of these states, its pod has the bootstrap labels. */
const BOOTSTRAP_STATES = [
  'initializing new cluster',
  'running custom bootstrap script',
  'starting after custom bootstrap',
  'creating replica',
]

/**
 * The labels of a member's pod, by which Services choose the primary or the replicas.
 * @param text the value of the member's key
 * @param isLeader whether the member has the lock
 */
export function podLabels(text: string, isLeader: boolean, options: RoleLabels): AnnotationChanges {
  const document = parseJson(text)
  const { state, role } = isObject(document) ? document : {}
  const isBootstrapping = BOOTSTRAP_STATES.includes(textForm(state))
  const [value, temporary] = roleValues(textForm(state), textForm(role), isLeader, options)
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
