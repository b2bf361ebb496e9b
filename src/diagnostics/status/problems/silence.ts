import { lockOwner, memberNamed } from '../../../cluster/keys/view.ts'
import { addressRemedy } from '../../../cluster/reports/answerer.ts'
import { spanText } from '../../../cluster/text/quantities.ts'
import { checkAgentRemedy } from '../advice/advice.ts'
import { type FoundProblem, proposeRemedy } from '../advice/ways.ts'
import { answeringMembers, type ClusterFacts, hasRecentDcsContact, isMisaddressed, type SeenMember } from '../facts.ts'
import { removalWays } from '../store/raft-group.ts'

/**
 * The problem of a member whose agent gives no answer. The remedy depends on whether its host seems lost, or only its REST API is unreachable.
 */
export function silentMemberProblem(facts: ClusterFacts, member: SeenMember): FoundProblem {
  const { name, silentForMs, silentBecause: because, maySilenceBeLonger } = member
  const found = { code: 'member_silent', severity: 'error' } as const
  if (isMisaddressed(facts, member)) {
    const ways = [proposeRemedy('fix_address', addressRemedy(name))]
    return { ...found, reason: 'wrong_address', text: `cannot be asked: ${because}`, ways }
  }
  const since =
    silentForMs === null || facts.at === 0
      ? ''
      : ` for ${maySilenceBeLonger ? 'at least ' : ''}${spanText(silentForMs)}`
  const text = `has not answered${since}${because === null ? '' : ` (${because})`}`
  const lastStartError = memberNamed(facts.view, name)?.data.problems.find(({ code }) => code === 'cannot_start')
  if (lastStartError)
    return { ...found, text: `${text}. Its last report: ${lastStartError.text}`, ways: [checkAgentRemedy(facts, name)] }
  if (!isHostAlive(facts, name))
    return { ...found, text, ways: [checkAgentRemedy(facts, name), ...removalWays(facts, member)] }
  const network = `the firewall and the network in front of its REST API, and restapi.connect_address`
  // For up to twice `ttl`, a member key does not prove that its agent runs, because a new leader of the DCS restarts the leases. In Kubernetes it
  // never does, because the key has no lease there.
  if (facts.isOnKubernetes || (silentForMs ?? 0) <= 2 * facts.settings.ttlMs)
    return {
      ...found,
      text,
      ways: [checkAgentRemedy(facts, name), proposeRemedy('repair_network', `If its agent runs, check ${network}.`)],
    }
  const ways = [proposeRemedy('repair_network', `Its host and its agent run. Check ${network}.`)]
  return { ...found, reason: 'rest_unreachable', text: `${text}, but it renews its member key`, ways }
}

/** Whether the member has a key, and its PostgreSQL answers or is connected to another member. */
function isHostAlive(facts: ClusterFacts, name: string): boolean {
  if (!hasRecentDcsContact(facts) || !memberNamed(facts.view, name)) return false
  if (name === lockOwner(facts.view) && facts.silentOwner === 'primary') return true
  return answeringMembers(facts).some(({ report }) => report.standbys.some((one) => one.name === name))
}
