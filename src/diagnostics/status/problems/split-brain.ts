/*
 * Reports split-brain in `matriarchctl status`, with its remedies. A stray primary is a former primary that still takes writes beside the leader. It
 * is a namesake if a different server now runs as the member of its name, as after the host was cloned.
 */
import { namesText } from '../../../cluster/text/quantities.ts'
import { systemdUnitOf } from '../advice/advice.ts'
import { type FoundProblem, type FoundWay, proposeRemedy, unknownLoss } from '../advice/ways.ts'
import { answeringMembers, type ClusterFacts, isPrimary } from '../facts.ts'
import { primariesOf } from '../verdict.ts'

export function splitBrainProblem(facts: ClusterFacts): FoundProblem | null {
  const { primaries, leader } = primariesOf(facts)
  if (primaries.length < 2) return null
  const text = `split-brain: the commits on ${namesText(primaries)} are diverging`
  return { reason: 'split_brain', severity: 'error', text, ways: splitBrainRemedies(facts, leader) }
}

/**
 * Returns the remedies for split-brain. Only the leader lock says which primary to keep. If no member has the lock, or two agents have one name,
 * the user has to choose.
 */
function splitBrainRemedies(facts: ClusterFacts, leader: string | null): readonly FoundWay[] {
  const strays = facts.strayPrimaries ?? []
  if (strays.some(({ isNamesake }) => isNamesake))
    return [
      proposeRemedy(
        'repair',
        'Find out which server is the clone. Stop its agent and its PostgreSQL, and keep its data.',
      ),
    ]
  if (leader === null)
    return [
      proposeRemedy('repair', 'Decide which primary has the commits that count. Stop the others, and keep their data.'),
    ]
  const names = new Set([...answeringMembers(facts).filter(isPrimary), ...strays].map(({ name }) => name))
  return [...names].filter((name) => name !== leader).map((member) => stopPrimaryRemedy(facts, member))
}

/**
 * Returns the remedy that stops a second primary. Its agent is stopped first, so that the agent neither starts nor rewinds the server. That stops
 * PostgreSQL too, unless the agent is down or the cluster is paused. Then `pg_ctl` is needed, with placeholders, because no member publishes its
 * directories. A pod gets no command, because none keeps its agent stopped.
 */
function stopPrimaryRemedy(facts: ClusterFacts, member: string): FoundWay {
  const text = `Stop PostgreSQL on ${member}, and copy its data directory before it rejoins.`
  const more = { member, loses: unknownLoss(`the commits that only ${member} has`) }
  if (facts.isOnKubernetes) return proposeRemedy('stop_primary', text, more)
  const stopAgent = `systemctl stop ${systemdUnitOf(facts, member)}`
  if (!facts.settings.paused && answeringMembers(facts).some(({ name }) => name === member))
    return proposeRemedy('stop_primary', text, { ...more, command: stopAgent })
  return proposeRemedy('stop_primary', `Take BIN_DIR and DATA_DIR from the configuration file of ${member}. ${text}`, {
    ...more,
    command: `${stopAgent}; sudo -u postgres BIN_DIR/pg_ctl -D DATA_DIR stop -m fast`,
  })
}
