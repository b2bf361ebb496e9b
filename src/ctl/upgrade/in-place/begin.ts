/**
 * `upgrade in-place` runs pg_upgrade on the leader's own data, while one replica keeps the old data for a rollback. The command checks the cluster
 * and writes the upgrade record into the dynamic configuration. The agents do the conversion.
 */

import { leaderMember } from '../../../cluster/keys/view.ts'
import { blocker, type Finding } from '../../../upgrade/core/finding.ts'
import { planInPlace } from '../../../upgrade/core/in-place/plan.ts'
import { inPlaceRecordOf, isInPlaceUpgradeOver, nextStep } from '../../../upgrade/core/in-place/record.ts'
import { parseUpgradePointer } from '../../../upgrade/core/record.ts'
import { queryColumn, ServerRefused, USER_DATABASES_SQL } from '../../../upgrade/server.ts'
import { readGroup } from '../../dcs/reading.ts'
import type { Group } from '../../dcs/snapshot.ts'
import { CtlError } from '../../errors.ts'
import { awaitCommits, strictModeText } from '../../recovery/ending.ts'
import type { Session } from '../../session.ts'
import { ProgressDisplay } from '../../term/progress.ts'
import { requireYes } from '../../term/prompts.ts'
import { requirePassedCheck } from '../check.ts'
import { leaderServer } from '../leader-server.ts'
import { awaitPrimary, type InPlaceState, inPlaceText, partnerText, readInPlace, writeInPlace } from './progress.ts'

export interface InPlaceOptions {
  /** The new major version. */
  readonly to: number
  readonly binDir: string | null
  /** The replica that is to keep the old data; `null`: the plan chooses one. */
  readonly keep: string | null
  /** Do not ask for confirmation. */
  readonly force: boolean
}

const NO_CITUS = 'A Citus formation cannot be upgraded in place'

/** Returns the reasons for which `upgrade in-place` refuses to begin, as far as they are known before the database is checked. */
export function refusalsInPlace(
  { config }: Session,
  { view, settings }: Group,
  keep: string | null,
): readonly Finding[] {
  if (config.citus) return [blocker(null, NO_CITUS, [])]
  const record = inPlaceRecordOf(view.config?.document)
  if (record && !isInPlaceUpgradeOver(record))
    return [blocker(null, 'An in-place upgrade is not finished', ['matriarchctl upgrade status CLUSTER_NAME'])]
  const plan = planInPlace(view, settings, keep)
  return plan.kind === 'refused' ? [blocker(null, plan.reason, [])] : []
}

/** Has the agents upgrade the cluster on its own disks. A second run resumes an unfinished upgrade. */
export async function upgradeInPlace(session: Session, scope: string, options: InPlaceOptions): Promise<void> {
  if (session.config.citus) throw new CtlError(NO_CITUS)
  const existing = await readInPlace(session, scope)
  // A standby cluster only follows its partner's upgrade, so it has none to resume. `begin` refuses it, and says what to do instead.
  if (!existing || isInPlaceUpgradeOver(existing.record) || existing.group.settings.standbyCluster)
    await begin(session, scope, options)
  else if (existing.record.new.major !== options.to)
    throw new CtlError(`Another upgrade is not finished. ${inPlaceText(existing).trim()}`)
  // An earlier `upgrade back` has not completed. That rollback is given up, and the new version is started again.
  else if (existing.record.phase === 'returning')
    await writeInPlace(session, { ...existing, record: nextStep(existing.record, { phase: 'starting' }) })
  const done = await awaitPrimary(session, scope)
  if (done.record.phase === 'called off' || done.record.phase === 'returned')
    throw new CtlError(inPlaceText(done).trim())
  await awaitCommits(session, scope, null)
  session.terminal.write('Clients go on. Gathering statistics for the planner\n')
  const display = new ProgressDisplay(session)
  display.report('ANALYZE')
  await display.during(() => analyze(session, done))
  const backups = done.group.settings.backup
    ? 'The leader makes a full backup: matriarchctl backups'
    : 'Make a full backup: the old ones do not fit the new version'
  session.terminal.write(
    `Success: ${inPlaceText(done)}After finish, set postgresql.bin_dir in the file of each member. ${backups}\n${partnerText(done)}`,
  )
}

/** Runs `upgrade check`, asks for confirmation, and writes the record in the phase `preparing`, on which the agents act. */
async function begin(session: Session, scope: string, options: InPlaceOptions): Promise<void> {
  const { terminal } = session
  const group = await readGroup(session, scope)
  const { view } = group
  const plan = planInPlace(view, group.settings, options.keep)
  if (plan.kind === 'refused') throw new CtlError(plan.reason)
  const checked = await requirePassedCheck(session, scope, group, { ...options, inPlace: true })
  // `kept` is the replica that keeps the old data, and the `copied` ones follow the upgraded leader.
  const { leader, kept, copied } = plan
  // The check can take minutes, so the cluster is read again.
  const { view: latest } = await readGroup(session, scope)
  const hasRouters = (leaderMember(latest)?.data.routers.length ?? 0) > 0
  const lines = [
    `${leader} stops and converts its data. ${hasRouters ? 'Clients of the routers wait' : 'There is no router: clients see errors'} meanwhile.`,
    kept === null
      ? 'There is no replica: the only way back is a backup.'
      : `${kept} stops and keeps the old data as the way back.`,
    copied.length > 0
      ? `These replicas link their own files, or else are reinitialized: ${copied.join(', ')}. Until then no member can take over from ${leader}.`
      : `No member can take over from ${leader} before the upgrade is finished.`,
  ]
  terminal.write(`\n${lines.join('\n')}\n${strictModeText(group.settings, true)}`)
  if (!options.force) await requireYes(terminal, `Upgrade ${scope} to PostgreSQL ${options.to} now?`)
  const dynamic = view.config?.document
  const earlier = inPlaceRecordOf(dynamic)
  const major = Math.floor(checked.source.version / 10_000)
  // If an earlier upgrade has recorded a directory of programs for the running version, the new record keeps it.
  const binDir = [earlier?.old, earlier?.new].find((one) => one?.major === major)?.binDir ?? null
  const record = {
    // The step number goes on from that of earlier upgrades, because routers remember the last one that they saw. `finishedAt` is a step number too:
    // the one at which a logical upgrade has finished.
    step: Math.max(earlier?.step ?? 0, parseUpgradePointer(dynamic?.['upgrade'])?.finishedAt ?? 0) + 1,
    phase: 'preparing',
    old: { major, binDir, system: view.initialize },
    new: { major: options.to, binDir: options.binDir, system: null },
    leader,
    kept,
    ready: [],
    reason: null,
  } as const
  await writeInPlace(session, { scope, group, record })
}

/**
 * Runs ANALYZE in every database. A first pass gathers rough statistics, which take only seconds and prevent the worst plans.
 * From PostgreSQL 18 on that pass is skipped, because pg_upgrade carries better statistics over.
 */
async function analyze(session: Session, { scope, group, record }: InPlaceState): Promise<void> {
  const server = leaderServer(session, scope, group)
  try {
    const databases = await queryColumn(server, USER_DATABASES_SQL)
    for (const target of record.new.major < 18 ? ['1', 'DEFAULT'] : ['DEFAULT'])
      for (const database of databases)
        await server
          .rows(database, `SET default_statistics_target = ${target}`)
          .then(() => server.rows(database, 'ANALYZE'))
          .catch((error: unknown) => {
            if (!(error instanceof ServerRefused) || error.sqlState === null) throw error
            session.log.warning(`${database} lacks statistics: ${error.message}. ANALYZE VERBOSE there names the table`)
          })
  } catch (error) {
    if (!(error instanceof ServerRefused)) throw error
    throw new CtlError(`${scope} is upgraded, but has no statistics: ${error.message}. Run this command again`)
  } finally {
    server.close()
  }
}
