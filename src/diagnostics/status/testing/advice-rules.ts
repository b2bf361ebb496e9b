/* The rules that all advice of `status` must keep. They share no table with the code that orders the advice. */
import type { Action } from '../../../cluster/problems/actions.ts'
import { type Problem, type Remedy, rootCauses } from '../../../cluster/reports/problem.ts'
import type { ClusterState } from '../state.ts'

const ALWAYS_LOSE: readonly Action[] = [
  'stop_primary',
  'disable_strict_mode',
  'recover',
  'restore_backup',
  'bootstrap',
  'remove_cluster',
  'promote_site',
]
/** These make a primary while a host that does not answer may still run one. */
const MAY_SPLIT: readonly Action[] = ['recover', 'promote_site', 'resume', 'edit_config']
const GIVE_STANDBY_UP: readonly Action[] = ['disable_strict_mode', 'replace_member', 'remove_member']
const KEEP_STANDBY_OUT = /^(not_running|cannot_(start|copy|reach_leader)|data_unusable|no_stream)$/

const DESTROYS =
  /^matriarchctl (failover|reinit|recover|restore|bootstrap|remove|promote-cluster|demote-cluster|upgrade finish|(member|raft) (remove|replace))\b|_strict=false|keep_open=true|pg_drop_replication_slot|systemctl stop|kill -/

const isRisky = ({ action, loses }: Remedy): boolean => loses !== null || GIVE_STANDBY_UP.includes(action)

/** Names each risky step that hides its risk, or that comes before a safe step for the same trouble. */
export function* unsafeAdvice({ problems, settings }: ClusterState): Generator<string> {
  for (const { reason, ways, todo } of problems)
    for (const [at, way] of ways.entries()) {
      const { action, loses, text } = way
      const mustLose = ALWAYS_LOSE.includes(action) || (action === 'failover' && settings.sync === 'off')
      if (loses ? !todo.includes(loses.what) : mustLose) yield `${reason}: ${action} does not say what it loses`
      if (loses && MAY_SPLIT.includes(action) && !`${text}${loses.what}`.includes('split-brain'))
        yield `${reason}: ${action} does not warn of split-brain`
      if (!isRisky(way) && ways.slice(0, at).some(isRisky)) yield `${reason}: ${action} comes after a risky step`
    }
  for (const { reason, command } of problems.flatMap((one) => [one, ...(one.consequences ?? [])]))
    if (DESTROYS.test(command ?? '')) yield `${reason}: a script would run ${command}`
  let given: Remedy | undefined
  for (const cause of rootCauses(problems)) {
    const item: readonly Problem[] = [cause, ...(cause.consequences ?? [])]
    const ways = item.flatMap((one) => one.ways)
    if (given && item.some(({ code }) => KEEP_STANDBY_OUT.test(code)) && !ways.some(isRisky))
      yield `${given.action} comes before the repair of ${cause.member}`
    given ??= ways.find(({ action }) => GIVE_STANDBY_UP.includes(action))
  }
}
