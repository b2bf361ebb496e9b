import { pendingRequest } from '../../cluster/keys/failover-request.ts'
import { adjustedTiming, MINIMUM_GUARDED_TIMING } from '../../cluster/settings/settings.ts'
import { awaitsConversion } from '../../config/replication-choice.ts'
import { conversionText } from '../../diagnostics/conversion.ts'
import { DESTINATIONS, type MigrationFacts, nextStep } from '../../diagnostics/migration.ts'
import { choice, defineCommand, FORCE_OPTION, flag, GROUP_OPTION, optional, withDefault } from '../cli/command.ts'
import { clusterName, groupOrConfigured, readSnapshot } from '../dcs/reading.ts'
import { SetupError } from '../errors.ts'
import { latentFaultsText, readMigrationStates } from '../migration/members.ts'
import { lossesText, membersText, stepText } from '../migration/print.ts'
import { migrateMember } from '../migration/take-step.ts'

/** Guides a migration from Patroni or back, one member at a time. */
export default defineCommand({
  description:
    "Show the next step of a migration from Patroni to Matriarch or back: each member's agent, their differences, and blocking issues. Changes nothing without --step.",
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: GROUP_OPTION,
    to: withDefault(choice('--to', DESTINATIONS, 'The agent to migrate to'), 'matriarch'),
    step: flag('--step', 'Take the step: pause, wait until you have exchanged the agent, resume'),
    force: FORCE_OPTION,
  },
  async run(session, args, { group: given, to, step, force }) {
    const { terminal } = session
    const cluster = clusterName(session, args.cluster)
    const group = groupOrConfigured(session, given)
    const { groups } = await readSnapshot(session, cluster, group)
    const [{ view, settings }] = groups
    if (view.members.length === 0) throw new SetupError(`${cluster} cluster doesn't have any members`)
    const facts: MigrationFacts = {
      members: await readMigrationStates(session, groups[0]),
      isPaused: settings.paused,
      ttl: adjustedTiming(view.config?.document ?? {}, MINIMUM_GUARDED_TIMING).timing.ttl,
      isMoving: pendingRequest(view.failover) !== null,
      isInPods: session.stores.section === 'kubernetes',
      isOnRaft: session.stores.section === 'raft',
    }
    const next = nextStep(facts, to)
    terminal.write(membersText(cluster, facts.members))
    if (to === 'matriarch' && awaitsConversion(session.config.written, view.config?.document ?? {}))
      terminal.write(
        `${conversionText('this host', (await session.members.roundTrips?.(view.members)) ?? {}).join('\n')}\n`,
      )
    if (to === 'patroni') terminal.write(lossesText(view.config?.document ?? {}, session.config.written))
    else terminal.write(await latentFaultsText(session, groups[0], facts.members))
    // `exchange` replaces the agent of one member. `mend` names faults to repair first, and `all at once` rules out going member by member.
    if (next.kind === 'exchange' && step) {
      await migrateMember(session, { cluster, group }, next.member, { to, force })
      return
    }
    terminal.write(stepText(session, { cluster, group }, next, to))
    if (next.kind === 'mend' || next.kind === 'all at once') session.recordFailure()
  },
})
