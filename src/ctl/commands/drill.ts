import { DRILL_TABLE_PREFIX } from '../../cluster/drill-table.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { takeoverPhases } from '../../diagnostics/incidents/durations.ts'
import { mergedEvents } from '../../diagnostics/incidents/events.ts'
import { findIncidents } from '../../diagnostics/incidents/find-incidents.ts'
import { reasonWords } from '../../diagnostics/incidents/reasons.ts'
import type { ClusterState } from '../../diagnostics/status/state.ts'
import { wrap } from '../../terminal/width.ts'
import { noDcsAccessField } from '../application-host/router-file.ts'
import { defineCommand, optional } from '../cli/command.ts'
import { clusterName, groupOrConfigured, readGroup } from '../dcs/reading.ts'
import { analyseRecording } from '../drill/checker.ts'
import { Drill, type DrillPlan, unhealthyClusterError } from '../drill/drill.ts'
import { reportPage } from '../drill/page.ts'
import { asApplication, checkOptions, DRILL_OPTIONS, loginsOf, serversOf, whyNotReadyForDrill } from '../drill/plan.ts'
import type { Takeover } from '../drill/report.ts'
import { EXIT_CODES, reportOf } from '../drill/report.ts'
import { DrillTable } from '../drill/table.ts'
import { reportText } from '../drill/text.ts'
import { CtlError } from '../errors.ts'
import { fitCandidate } from '../failover/fit-candidate.ts'
import type { Session } from '../session.ts'
import { askServer } from '../sql/ask.ts'
import { askAgents } from '../status/ask.ts'
import { requireYes } from '../term/prompts.ts'
import { readJournals } from '../why/journals.ts'

/** Reads `synchronous_commit` for the report, and the tables that other drills have left in this database. */
const PRECHECK_SQL = `SELECT current_setting('synchronous_commit'),
  (SELECT string_agg(oid::regclass::text, ', ') FROM pg_class WHERE relkind = 'r' AND starts_with(relname, '${DRILL_TABLE_PREFIX}'))`

export default defineCommand({
  description:
    'Commit rows at every member during a fault, and report the outage, lost commits and second writers. Without --switchover or --fault, it waits for a fault that you cause. Exit code: 0 passed, 1 not begun, 3 inconclusive, 4 failed.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: DRILL_OPTIONS,
  async run(session, args, options) {
    const { terminal, tools } = session
    checkOptions(options)
    const { router } = session.config
    const givenLogins = loginsOf(session, options)
    const place = { cluster: clusterName(session, args.cluster), group: groupOrConfigured(session, options.group) }
    const group = await readGroup(session, place.cluster, place.group)
    if (group.settings.standbyCluster)
      throw new CtlError(`${place.cluster} is a standby cluster, which takes no commits`)
    const primary = lockOwner(group.view)
    // With a router's configuration file, the drill runs on an application host and logs in as an application would.
    const logins = router && primary !== null ? await asApplication(session, givenLogins, router) : givenLogins
    const server = serversOf(group, logins.member).get(primary ?? '')
    if (primary === null || !server) throw new CtlError(`${place.cluster} has no leader on which to create a table`)
    const { state } = await askAgents(session, place.cluster, place.group)
    const unhealthy = whyNotReadyForDrill(group, state)
    if (unhealthy.length > 0 && !options.allowUnhealthy) throw unhealthyClusterError(unhealthy)
    const precheck = await askServer(session, server, PRECHECK_SQL)
    if ('kind' in precheck)
      throw new CtlError(`${server['user']} cannot use database ${server['dbname']} on ${primary}: ${precheck.message}`)
    const [synchronousCommit, leftovers] = precheck[0] ?? []
    if (leftovers)
      session.log.warning(`Another drill runs, or was killed. In the second case, run: DROP TABLE ${leftovers}`)
    const fault = options.switchover && !router ? 'switchover' : options.fault === null ? 'manual' : 'command'
    const candidate = fault === 'switchover' ? await fitCandidate(session, group, null, null) : null
    const table = new DrillTable(session, Math.floor(session.random.next() * 2 ** 48).toString(36), logins.schema)
    const plan: DrillPlan = { place, group, primary, fault, candidate, logins, table, options }
    await confirmPlan(session, plan)
    // The file is created now, so that a path that cannot be written fails the command before it causes the fault.
    if (options.html !== null) await tools.writeFile(options.html, '')

    // From here on Ctrl-C only aborts `interrupted`, so that the drill can still repair its fault, drop its table and report.
    await tools.withoutExit(async (interrupted) => {
      const { recording, notReady, ...run } = await new Drill(session, plan, interrupted).run()
      const { final } = recording
      const mode = syncMode(group.settings)
      const circumstances = {
        cluster: place.cluster,
        version: session.version,
        durationMs: Math.round(recording.endedAt),
        fault,
        ...run,
        replication: mode === 'off' ? 'asynchronous' : mode === 'quorum' ? 'quorum' : 'synchronous',
        synchronousCommit: synchronousCommit ?? 'unknown',
        applicationAddress: logins.application?.label ?? null,
        forecast: state && { text: state.ifLeaderIsLost, hosts: state.forecasts },
        takeover: state && !interrupted.aborted ? await takeoverSince(session, state) : null,
        unhealthyAtStart: [...unhealthy, ...notReady],
        finalRows:
          final.kind === 'read'
            ? { member: final.member, unreadBecause: null }
            : { member: null, unreadBecause: final.reason },
        limits: { outageMs: options.maxOutageMs, lost: options.maxLost, recoveryMs: options.maxRecoveryMs },
        ...noDcsAccessField(session),
      } as const
      const report = reportOf(circumstances, analyseRecording(recording))
      session.exitWith(EXIT_CODES[report.result])
      terminal.write(
        options.json ? `${JSON.stringify(report, null, 2)}\n` : `\n${reportText(report, terminal.width || 100)}`,
      )
      if (options.html === null) return
      await tools.writeFile(options.html, reportPage(report))
      terminal.writeError(`The page is in ${options.html}.\n`)
    })
  },
})

/** Says what the drill will do, and asks for confirmation. It writes to standard error, because standard output is kept for the report. */
async function confirmPlan(
  { terminal, config }: Session,
  { place, primary, logins, table, options }: DrillPlan,
): Promise<void> {
  const repair = options.repair === null ? '' : ', and later your repair command'
  const action = options.switchover
    ? config.router
      ? `The router's file gives no right to change the cluster, so the drill then asks you to make the switchover on a member. The primary is ${primary}.`
      : `Then it makes a switchover away from ${primary}. That ends the sessions of your applications, unless a router holds them.`
    : options.fault === null
      ? `It causes no fault, and waits for yours. The primary is ${primary}.`
      : `Then it runs your fault command${repair}. The primary is ${primary}.`
  const runsOnPrimaryHost = !options.switchover && config.member?.name === primary && config.scope === place.cluster
  const sentences = [
    `The drill creates the table ${table.name} in database ${logins.member['dbname']} of ${place.cluster}, commits rows to it, and drops it at the end.`,
    action,
    ...(runsOnPrimaryHost
      ? [
          `This is the configuration of ${primary}. If the fault takes this host down, the drill dies with it and repairs nothing: run it on another host then.`,
        ]
      : []),
  ]
  terminal.writeError(`${sentences.flatMap((one) => wrap(one, terminal.width || 100, '')).join('\n')}\n`)
  if (options.force) return
  const readLine = (question: string): Promise<string | null> => {
    terminal.writeError(question)
    return terminal.readLine('')
  }
  const promptTerminal = terminal.isInteractive
    ? terminal
    : { ...terminal, readLine, write: (text: string) => terminal.writeError(text) }
  await requireYes(promptTerminal, 'Begin the drill?')
}

const JOURNAL_MS = 3000

/**
 * Asks the journals about the change of leader since `before`, whose time is by a member's clock.
 * @returns `null` unless they have exactly one such change
 */
async function takeoverSince(session: Session, before: ClusterState): Promise<Takeover | null> {
  const { journals } = await readJournals(session, before.members, before.at, JOURNAL_MS)
  const [story, second] = findIncidents(mergedEvents(journals)).filter(
    ({ leaders, anchor }) => leaders !== null && anchor.at >= before.at,
  )
  if (!story || second || story.leaders?.before !== before.lockOwner) return null
  return { wasRequested: story.request !== null, why: reasonWords(story), phases: takeoverPhases(story) }
}
