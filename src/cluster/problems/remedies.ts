/* How remedies and their losses are built, and the remedies that several problems share. */
import type { Loss, Remedy } from '../reports/problem.ts'
import { commandLine } from '../text/command-line.ts'
import { bytesText, namesText } from '../text/quantities.ts'
import type { Action } from './actions.ts'
import type { Circumstances, DiskUse, Proposal } from './kind.ts'

export function propose(action: Action, text: string, more: Partial<Omit<Remedy, 'action' | 'text'>> = {}): Proposal {
  return { action, text, command: null, loses: null, ...more }
}

/** A loss whose size is unknown. */
export function unknownLoss(what: string): Loss {
  return { what, bytes: null, bound: null }
}

/** @param whose says whose commits they are, as in "that n2 lacks" */
export function commitLoss(whose: string, bytes: number, bound: NonNullable<Loss['bound']>): Loss {
  if (bytes <= 0) return unknownLoss(`the commits ${whose}`)
  const what = `the commits in ${bound === 'at_least' ? 'at least' : 'up to'} ${bytesText(bytes)} of WAL`
  return { what, bytes, bound }
}

/** Whether a remedy loses something, or gives a host up. */
export function isDrastic({ action, loses }: Pick<Remedy, 'action' | 'loses'>): boolean {
  return loses !== null || action === 'replace_member' || action === 'remove_member'
}

/** The manual's Markdown for a terminal: links become paths in parentheses. */
export function plainText(markdown: string): string {
  return markdown
    .replaceAll(/\[([^\]]*)\]\((#[^)]*)\)/g, '$1 (docs/problems.md$2)')
    .replaceAll(/\[([^\]]*)\]\(([^)]*)\)/g, '$1 (docs/$2)')
    .replaceAll('`', '')
}

export function startMember({ isOnKubernetes, systemdUnitOf }: Circumstances, member: string): Proposal {
  const [text, command] = isOnKubernetes
    ? [`Start ${member}: check its pod and its node.`, commandLine`kubectl describe pod ${member}`]
    : [`Start ${member} and its agent.`, `systemctl start ${systemdUnitOf(member)}`]
  return propose('start_host', `${text} That loses no commit.`, { member, command })
}

export function readLog(around: Circumstances, text = 'Look for the cause in its log.'): Proposal {
  return propose('inspect', text, { command: logCommand(around) })
}

/** Without a logging collector, PostgreSQL's log is part of the agent's output. */
export function logCommand({ member, isOnKubernetes, logFileOf, systemdUnitOf }: Circumstances): string | null {
  if (member === null) return null
  const path = logFileOf(member)
  if (isOnKubernetes)
    return path
      ? commandLine`kubectl exec ${member} -- tail -n 100 ${path}`
      : commandLine`kubectl logs ${member} --tail 100`
  return path ? commandLine`tail -n 100 ${path}` : `journalctl -u ${systemdUnitOf(member)} -n 100`
}

export function doctorCommand({ scope }: Circumstances): string {
  return commandLine`matriarchctl doctor ${scope}`
}

export function awaitStandbys({ awaitedStandbys: names }: Circumstances): Proposal | null {
  if (names.length === 0) return null
  return propose('wait', `Wait until ${namesText(names, 'or')} is ready. That needs no action.`, { member: null })
}

/** For a primary whose commits wait for a standby. The operator would undo a change of the dynamic configuration. */
export function strictModeRemedies(around: Circumstances): readonly Proposal[] {
  const { isOnKubernetes, scope } = around
  const wait = awaitStandbys(around)
  if (wait && around.isNewSmallCluster) return [wait]
  const command = isOnKubernetes
    ? null
    : commandLine`matriarchctl edit-config ${scope} --set synchronous_mode_strict=false`
  const where = isOnKubernetes ? ': with the operator, in spec.patroni of the manifest' : ''
  const loses = { what: 'the second copy of new commits', bytes: 0, bound: 'at_most' } as const
  const text = `To accept writes that are lost with the disk of the primary, set synchronous_mode_strict to false${where}.`
  return [
    wait ?? propose('repair_standby', 'Start or repair a standby.', { member: null }),
    propose('disable_strict_mode', text, { member: null, command, loses }),
  ]
}

/** Names the space that other files take, if that is a tenth of the disk, and more than any retained WAL. */
export function moveOtherFiles({ otherBytes = 0, totalBytes, retained }: DiskUse): readonly Proposal[] {
  if (otherBytes <= Math.max(totalBytes / 10, retained?.bytes ?? 0)) return []
  const share = `${bytesText(otherBytes)} of the ${bytesText(totalBytes)}`
  return [propose('free_space', `About ${share} are used outside the data directory: look for room there first.`)]
}

/** A host that is replaced by hand stays in the inventory and in the routers' lists. No agent knows who made its cluster. */
export function byPlaybook(lostHost: string): string {
  return `If the playbook made this cluster, replace a lost host in the inventory, and run cluster.yml with -e matriarch_remove=${lostHost}.`
}

export const OWN_NAMES_REMEDY =
  'Remove synchronous_standby_names, and let the agents choose the standbys: matriarchctl edit-config --set synchronous_mode=quorum'

/** With fast failover, a postmaster that does not respond may have been suspended by the lease guard. */
export const LEAVE_SUSPENDED =
  'Fast failover suspends a primary that reaches too few replicas and not the DCS: check its network, its storage and the log of its agent. Do not resume it by hand: another member may be the primary by now.'
