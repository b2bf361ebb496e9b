// One step of `matriarchctl migrate`, which replaces Patroni by Matriarch, or the reverse, one member at a time. The user exchanges the agent by
// hand, and the pause keeps PostgreSQL running meanwhile.

import { later } from '../../cluster/time.ts'
import { AGENT_TITLES, type Destination, type MigratingMember } from '../../diagnostics/migration.ts'
import { readGroup, readSnapshot } from '../dcs/reading.ts'
import { DcsUnreachableError } from '../dcs/without-store.ts'
import { CtlError } from '../errors.ts'
import { setPause } from '../failover/pause.ts'
import { sleep } from '../poll.ts'
import type { Session } from '../session.ts'
import { LiveLine } from '../term/progress.ts'
import { requireYes } from '../term/prompts.ts'
import { readMigrationStates } from './members.ts'
import { exchangeCommands, hostText, type MigratingGroup, placeText } from './print.ts'

const POLL_MS = 2000
/** How long to wait for the user to replace the agent. It leaves time to log in to another host. */
const LIMIT_MS = 1_800_000

/**
 * Pauses the cluster, waits until the user has replaced the agent of a member, checks whether PostgreSQL kept running, and resumes.
 * @throws {CtlError} if the agent was not replaced. The cluster then stays paused, because it may have a primary without an agent.
 */
export async function migrateMember(
  session: Session,
  place: MigratingGroup,
  member: MigratingMember,
  { to, force }: { readonly to: Destination; readonly force: boolean },
): Promise<void> {
  const { terminal, program } = session
  const question = `Pause ${placeText(place)} until ${AGENT_TITLES[to]} runs ${member.name}?`
  if (!force) await requireYes(terminal, question)
  await setPause(session, true, { ...place, wait: false })
  await awaitPauseConfirmed(session, place)
  const commands = exchangeCommands(to).map((command) => `  ${command}\n`)
  terminal.write(
    `Now on ${hostText(member)}, with the same configuration file and as the same user:\n${commands.join('')}`,
  )
  const after = await awaitAgentExchange(session, place, member, to)
  if (after === null) {
    const back = to === 'matriarch' ? 'patroni' : 'matriarch'
    throw new CtlError(
      `${member.name} is not run by ${AGENT_TITLES[to]} after ${LIMIT_MS / 60_000} minutes. The cluster stays paused. To go back: start ${back} on ${hostText(member)} again, then: ${program} resume --wait ${placeText(place)}`,
    )
  }
  const isSamePostmaster = member.startedAt !== null && member.startedAt === after.startedAt
  terminal.write(
    `${member.name} is run by ${AGENT_TITLES[to]}; PostgreSQL ${isSamePostmaster ? 'went on' : 'was restarted'}\n`,
  )
  await setPause(session, false, { ...place, wait: true })
}

/**
 * Waits until every member has seen the pause. An agent that has not seen it would stop PostgreSQL when it ends, or take over from a primary whose
 * agent is being replaced.
 * @throws {CtlError} unless every member confirms the pause within `ttl`
 */
async function awaitPauseConfirmed(session: Session, place: MigratingGroup): Promise<void> {
  const { clock, program } = session
  const since = clock.now()
  for (;;) {
    // The sleep also precedes the first read, because the DCS server that answers may be a moment behind.
    await sleep(session, POLL_MS)
    const { view, settings } = await readGroup(session, place.cluster, place.group)
    if (!settings.paused) throw new CtlError(`${placeText(place)} could not be paused. Stop no agent`)
    const unaware = view.members.filter(({ data }) => !data.paused).map(({ name }) => name)
    if (unaware.length === 0) return
    if (clock.now() >= later(since, settings.ttlMs))
      throw new CtlError(
        `${unaware.join(', ')} did not confirm the pause. Stop no agent. To end the pause: ${program} resume --wait ${placeText(place)}`,
      )
  }
}

/** Waits until the user has replaced the member's agent. Returns the member as its new agent reports it, or `null` after `LIMIT_MS`. */
async function awaitAgentExchange(
  session: Session,
  { cluster, group }: MigratingGroup,
  before: MigratingMember,
  to: Destination,
): Promise<MigratingMember | null> {
  const { clock, terminal } = session
  const line = new LiveLine(terminal)
  const deadline = later(clock.now(), LIMIT_MS)
  while (clock.now() < deadline) {
    await sleep(session, POLL_MS)
    // A DCS outage is waited out, because an exit here would leave the cluster paused while the user is busy on another host.
    const snapshot = await readSnapshot(session, cluster, group).catch((error: unknown) => {
      if (!(error instanceof DcsUnreachableError)) throw error
      line.show('the DCS does not answer')
      return null
    })
    if (snapshot === null) continue
    const member = (await readMigrationStates(session, snapshot.groups[0])).find(({ name }) => name === before.name)
    // A former leader must have the lock again.
    const isBack = member?.silence === null && member.startedAt !== null && member.isLeader === before.isLeader
    if (isBack && member.kind === to) {
      line.clear()
      return member
    }
    line.show(`${before.name}: ${member?.silence ?? (member ? `run by ${AGENT_TITLES[member.kind]}` : 'no agent')}`)
  }
  line.clear()
  return null
}
