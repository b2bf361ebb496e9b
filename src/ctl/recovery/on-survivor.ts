/**
 * When the majority of the built-in Raft is lost for good, no member can take the leader lock. `matriarchctl recover` then founds a new Raft group on
 * this host, with keys that make its member the primary.
 */

import { randomBytes } from 'node:crypto'
import { byPlaybook } from '../../cluster/problems/remedies.ts'
import { spanText } from '../../cluster/text/quantities.ts'
import { withBudget } from '../../ports/clock.ts'
import { CtlError } from '../errors.ts'
import { callAt, hasStatus, QUICK_MS } from '../members/calls.ts'
import { lastingObstacle, sleep } from '../poll.ts'
import type { Session } from '../session.ts'
import { withProgress } from '../term/progress.ts'
import { confirmName } from '../term/prompts.ts'
import { clusterPrefix, ownRaftOptions, surveyHosts } from './look.ts'
import { newGroup } from './new-group.ts'
import { consequences, judgeRecovery, type RecoveryFacts } from './verdict.ts'

/** How long to wait for the promotion. Crash recovery and the replay of received WAL come first, so the limit is long. */
const PROMOTION_MS = 600_000
const POLL_MS = 500
/** How many times the command waits for the old primary's lease to expire. Each brief appearance of a Raft leader starts that wait anew. */
const WAITS_MAX = 3

/**
 * Runs `matriarchctl recover` on a host that still has its data. The only change, the founding of a new Raft group, is atomic, so a run that is
 * killed has done all of it or nothing.
 */
export async function recoverOnSurvivor(session: Session, cluster: string, force: boolean): Promise<void> {
  const { terminal } = session
  let { facts, isFounded } = await awaitVerdict(session, cluster)
  const { name } = facts.own.host
  if (isFounded) terminal.write(`An earlier run has founded the new Raft group on ${name}.\n`)
  else {
    terminal.write(`${consequences(facts).join('\n')}\n`)
    if (!force) {
      await confirmName(terminal, cluster)
      // The hosts are checked again, because one may have come back while the prompt was open.
      ;({ facts, isFounded } = await awaitVerdict(session, cluster))
    }
    if (!isFounded) await foundRaftGroup(session, cluster, facts)
  }
  await awaitLeader(session, facts)
  terminal.write(`Success: ${name} leads ${cluster}.
${byPlaybook('OLD_ADDRESS')}
Otherwise replace each lost host: matriarchctl member replace OLD_ADDRESS NAME=ADDRESS --ca DIRECTORY
A lost host that returns stays out once it reaches this one. docs/disaster-recovery.md says how to take it back.
`)
}

/**
 * Asks the other hosts until a recovery is safe, and waits in between if the verdict says so. `isFounded` means that this host has the new group
 * already.
 * @throws {CtlError} if the recovery is refused
 */
async function awaitVerdict(session: Session, cluster: string): Promise<{ facts: RecoveryFacts; isFounded: boolean }> {
  const { terminal } = session
  for (let waits = 0; waits <= WAITS_MAX; waits += 1) {
    const facts = await withProgress(session, 'Asking the other hosts', QUICK_MS, () => surveyHosts(session, cluster))
    const verdict = judgeRecovery(facts)
    if (verdict.kind === 'refuse') throw new CtlError(`Nothing was changed: ${verdict.because}`)
    if (verdict.kind !== 'wait') return { facts, isFounded: verdict.kind === 'founded' }
    const ms = Math.max(0, verdict.ms - facts.tookMs)
    terminal.write(`Waiting ${spanText(ms)}: ${verdict.because}\n`)
    await sleep(session, ms)
  }
  throw new CtlError('Nothing was changed: the Raft group has a leader now and then. See matriarchctl raft status')
}

async function foundRaftGroup(session: Session, cluster: string, facts: RecoveryFacts): Promise<void> {
  const { raft, clock, signal, terminal } = session
  const { selfAddress, dataDir } = ownRaftOptions(session)
  const group = randomBytes(8).toString('hex')
  const refounding = newGroup(facts, { group, prefix: clusterPrefix(session, cluster), wallMs: clock.wallMs() })
  // `instead` names the group to be replaced. The member refuses if it no longer belongs to that group.
  const request = { do: 'refound', instead: facts.own.survey.group, refounding } as const
  const answer = await withBudget(clock, QUICK_MS, signal, (budget) => raft.ask(selfAddress, request, budget))
  // The request may have been carried out although no answer came, so the hosts are asked again.
  if (answer.kind === 'nobody' && !(await awaitVerdict(session, cluster)).isFounded)
    throw new CtlError(
      `It is unknown whether the new Raft group was founded (${answer.reason}). Run this command again`,
    )
  if (answer.kind === 'answer' && typeof answer.body['failed'] === 'string')
    throw new CtlError(`Nothing was changed: ${answer.body['failed']}`)
  terminal.write(`Founded a new Raft group. A copy of the old log is in ${dataDir}.\n`)
}

async function awaitLeader(session: Session, { own, settings }: RecoveryFacts): Promise<void> {
  const endpoint = settings.standbyCluster ? 'standby-leader' : 'primary?writable=true'
  const reason = await withProgress(session, `Waiting for ${own.host.name} to lead`, PROMOTION_MS, () =>
    lastingObstacle(session, { everyMs: POLL_MS, limitMs: PROMOTION_MS }, async () => {
      const answer = await callAt(session, session.config.agentUrls[0] ?? '', { method: 'GET', endpoint })
      if (hasStatus(answer, 200)) return null
      return answer.kind === 'answered' ? '' : ` (${answer.reason})`
    }),
  )
  if (reason !== null)
    throw new CtlError(
      `The Raft group is founded, but ${own.host.name} does not lead yet${reason}. See matriarchctl status`,
    )
}
