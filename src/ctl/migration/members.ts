/*
 * `matriarchctl migrate` guides the exchange of Patroni for Matriarch, or back, one member at a time. This file collects the facts from which it
 * chooses the next step, such as which of the two agents each member runs.
 */
import { type JsonObject } from '../../cluster/text/json.ts'
import { effectiveConfig } from '../../config/effective.ts'
import { readEnvironment } from '../../config/environment.ts'
import { homeDirectory } from '../../config/system-user.ts'
import { faultText } from '../../diagnostics/doctor/latent-faults.ts'
import { type MigratingMember, migratingMembersOf } from '../../diagnostics/migration.ts'
import type { LatentFault } from '../../ports/checkup.ts'
import { serverReader } from '../../postgres/monitoring/reader.ts'
import { usableMemoryBytes } from '../../system/memory.ts'
import type { Group, Target } from '../dcs/snapshot.ts'
import { targetsOf } from '../dcs/snapshot.ts'
import { callMember, documentOf } from '../members/calls.ts'
import type { Session } from '../session.ts'

/** Asks the agent of each member for its status. The result includes the members that are already migrated, and those that do not answer. */
export async function readMigrationStates(session: Session, group: Group): Promise<readonly MigratingMember[]> {
  const answers = await Promise.all(targetsOf(group).map((target) => ask(session, target)))
  return migratingMembersOf(group.view, group.settings, answers)
}

/** Returns the agent's status, or the reason why there is none. */
async function ask(session: Session, target: Target): Promise<JsonObject | string> {
  const answer = await callMember(session, target, { method: 'GET', endpoint: 'patroni' })
  return answer.kind === 'answered' ? (documentOf(answer) ?? 'its answer can not be understood') : answer.reason
}

/**
 * Says what would break after a member's agent is replaced, or at the next change of leader. Patroni does not report on its files, so only the
 * member on this host can be checked.
 */
export async function latentFaultsText(
  session: Session,
  group: Group,
  members: readonly MigratingMember[],
): Promise<string> {
  const { config, program } = session
  const runByPatroni = members.filter(({ kind }) => kind === 'patroni').map(({ name }) => name)
  const isOwnGroup = config.scope === group.cluster && (config.citus?.group ?? null) === group.number
  const own = isOwnGroup ? runByPatroni.find((name) => name === config.member?.name) : undefined
  const faults = own === undefined ? null : await faultsHere(session, group)
  const lines = (faults ?? [])
    .filter(({ severity }) => severity !== 'note')
    .map((fault) => `Warning: ${own}: ${faultText(fault)}. ${fault.todo}\n`)
  const unchecked = runByPatroni.filter((name) => faults === null || name !== own)
  if (unchecked.length > 0)
    lines.push(
      `Not checked on ${unchecked.join(', ')}: the rules and settings that the first start would drop. Run ${program} -c FILE migrate there as PostgreSQL's user, with the member's file, or read matriarch observe --report.\n`,
    )
  return lines.join('')
}

/** Returns `null` if an agent could not start with the tool's configuration. */
async function faultsHere(
  { config, clock, signal }: Session,
  { view, settings }: Group,
): Promise<readonly LatentFault[] | null> {
  if (config.partial) return null
  const outcome = effectiveConfig({
    local: { document: config.document, sources: [], environment: readEnvironment({}) },
    dynamic: view.config?.document ?? {},
    previous: null,
    place: { cwd: process.cwd(), home: homeDirectory(), memoryBytes: usableMemoryBytes() },
  })
  if (outcome.kind !== 'ok') return null
  const server = serverReader(() => outcome.config, clock)
  return server.latentFaults(settings, signal).finally(() => server.close())
}
