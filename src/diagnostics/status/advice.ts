import { agentKind } from '../../cluster/agent-kind.ts'
import { memberNamed } from '../../cluster/keys/view.ts'
import type { MemberProblem, ProblemCode } from '../../cluster/reports/member-problem.ts'
import type { Problem } from '../../cluster/reports/problem.ts'
import { firstSentence, type ProblemReason, reasonsOf } from '../../cluster/reports/problem-reason.ts'
import { remedyText } from '../remedy.ts'
import { commandLine } from './command-line.ts'
import type { ClusterFacts } from './facts.ts'

type Advice = Pick<Problem, 'todo' | 'command'>
type Place = Pick<ClusterFacts, 'scope' | 'isOnKubernetes' | 'view'>

/** Returns the systemd unit of a member's agent. A member whose key has expired is assumed to run Patroni only if all others do. */
function unitOf({ view }: Place, member: string): string {
  const key = memberNamed(view, member)
  const keys = key ? [key] : view.members
  return keys.length > 0 && keys.every(({ data }) => agentKind(data) === 'patroni') ? 'patroni' : 'matriarch'
}

/** Returns the advice for an agent that does not answer. */
export function agentAdvice(place: Place, member: string): Advice {
  return place.isOnKubernetes
    ? {
        todo: 'Check its pod and its node. It rejoins automatically when they are back.',
        command: commandLine`kubectl describe pod ${member}`,
      }
    : {
        todo: 'Check its host and its agent. It rejoins automatically when they are back.',
        command: `systemctl status ${unitOf(place, member)}`,
      }
}

/** Shows the output of the agent, which has PostgreSQL's log unless `logging_collector` is on. */
export function logCommand(place: Place, member: string): string {
  return place.isOnKubernetes
    ? commandLine`kubectl logs ${member} --tail 100`
    : `journalctl -u ${unitOf(place, member)} -n 100`
}

/** On Kubernetes the advice names the manifest, because the operator would undo a change of the dynamic configuration. */
export function strictModeAdvice({ isOnKubernetes, scope }: Place): Advice {
  const todo =
    'Start or repair a standby. To accept writes that exist only on the primary, and are lost with its disk, set synchronous_mode_strict to false'
  return isOnKubernetes
    ? { todo: `${todo}: with the operator, in spec.patroni of the manifest.`, command: null }
    : { todo: `${todo}.`, command: commandLine`matriarchctl edit-config ${scope} --set synchronous_mode_strict=false` }
}

/** The text of these problems is another program's error message. The text of all others includes the remedy. */
const WITHOUT_ADVICE: readonly string[] = [
  'dynamic_configuration',
  'access_file_refused',
  'parameter_refused',
  'file_unloadable',
  'cannot_log_in',
  'cannot_query',
  'cannot_copy',
  'cannot_start',
  'data_unusable',
  'backup_fails',
  'dcs_write_fails',
] satisfies ProblemCode[]

/** The remedy for these problems changes the dynamic configuration. */
const MENDED_IN_SETTINGS: readonly ProblemCode[] = ['dynamic_configuration', 'parameter_refused']

/** An agent's text says what is wrong in its first sentence, and advises in the others. */
export function withoutAdvice(problem: Problem): Problem {
  const text = WITHOUT_ADVICE.includes(problem.code) ? problem.text : firstSentence(problem.text)
  return { ...problem, text, todo: '', command: null }
}

/** These reasons need other advice than the remedy of their code. */
const ADVICE_BY_REASON: Readonly<Partial<Record<ProblemReason, string>>> = {
  members_absent:
    'Start the absent agents. Only if a host is gone for good and had no data that you need, run matriarchctl bootstrap',
  wal_not_known_missing:
    'The replica falls behind, but nothing shows that it needs a new copy. Check the network to the leader, pg_hba.conf there, and the replication password.',
  old_data_immovable:
    'The old data are in the way of a new copy. Let the agent write to the data directory and its parent, or stop it and move the data to a safe place. It then makes the copy.',
  preload_library_refused: 'Install the missing library on every host, or take it out of the parameter.',
}

/** Returns the advice for a problem that a member has reported. `member` is `null` if all members report it. */
export function adviceOn(problem: MemberProblem, place: Place, member: string | null): Advice {
  const { code } = problem
  if (code === 'clients_not_admitted') return strictModeAdvice(place)
  if (code === 'site_replaced')
    return {
      todo: 'If the promotion was only a drill, remove partner_site with matriarchctl edit-config. Otherwise make this site a standby cluster, which keeps its old data:',
      command: commandLine`matriarchctl demote-cluster ${place.scope} --rejoin`,
    }
  const reasons = reasonsOf(problem)
  const [special] = reasons.flatMap((reason) => ADVICE_BY_REASON[reason] ?? [])
  if (special !== undefined) return { todo: special, command: null }
  // Half-rewound data are of no use, so nothing is lost by a new copy.
  if (member !== null && reasons.includes('half_rewound_immovable'))
    return {
      todo: 'pg_rewind did not finish, so these data cannot be started. Once another member leads, replace them with a new copy:',
      command: commandLine`matriarchctl reinit ${place.scope} ${member}`,
    }
  const command = member !== null && reasons.includes('cause_in_log') ? logCommand(place, member) : null
  if (code === 'archive_fails')
    return {
      todo: 'Repair the archive or the access to it. Until then pg_wal grows, and PITR cannot reach new commits. Never delete files in pg_wal.',
      command,
    }
  if (!WITHOUT_ADVICE.includes(code) || (code === 'cannot_start' && reasons.includes('advice_in_text')))
    return { todo: '', command }
  const todo = remedyText(code).replace(/^The text has [^.]*\. /, '')
  const isInManifest = place.isOnKubernetes && MENDED_IN_SETTINGS.includes(code)
  return { todo: isInManifest ? `${todo} With the operator, correct the manifest instead.` : todo, command }
}
