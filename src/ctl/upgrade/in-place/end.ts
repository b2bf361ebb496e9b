/**
 * `upgrade back`, `finish` and `abort` for an in-place upgrade. Each checks the phase of the upgrade record and writes the next one, which the agents
 * then carry out. The record is in the dynamic configuration. In it, `kept` names the replica that keeps the old version's data for a rollback, which
 * the messages call the "way back". The phases of a rollback are `returning` and `returned`.
 */

import { lockOwner, memberNamed } from '../../../cluster/keys/view.ts'
import {
  canBeCalledOff,
  type InPlaceRecord,
  isInPlaceUpgradeOver,
  nextStep,
} from '../../../upgrade/core/in-place/record.ts'
import { parseUpgradeRecord } from '../../../upgrade/core/record.ts'
import { CtlError } from '../../errors.ts'
import { awaitCommits, strictModeText } from '../../recovery/ending.ts'
import type { Session } from '../../session.ts'
import { confirmName } from '../../term/prompts.ts'
import {
  awaitPrimary,
  type InPlaceState,
  inPlaceText,
  partnerText,
  primaryRuns,
  readInPlace,
  writeInPlace,
} from './progress.ts'

/**
 * Returns the in-place upgrade that `status`, `back`, `finish` and `abort` refer to, or `null` if there is none, or if it is over and the cluster has
 * the record of an upgrade by logical replication.
 */
export async function latestInPlace(session: Session, scope: string): Promise<InPlaceState | null> {
  const found = await readInPlace(session, scope)
  const hasLogicalUpgrade = parseUpgradeRecord(found?.group.view.config?.document['upgrade']) !== null
  return found && isInPlaceUpgradeOver(found.record) && hasLogicalUpgrade ? null : found
}

/** Rolls the upgrade back: the replica that kept the old version's data takes over. It has nothing of what was written on the new version. */
export async function rollBackInPlace(session: Session, upgrade: InPlaceState, force: boolean): Promise<void> {
  const { terminal } = session
  const { scope, record, group } = upgrade
  const { phase, kept } = record
  if (group.settings.standbyCluster)
    throw new CtlError(
      'This is a standby cluster: roll back its source, then run matriarchctl demote-cluster --rejoin here',
    )
  // The new version is in force in these two phases. If a rollback has begun already, this call only waits for its end.
  if (phase === 'starting' || phase === 'upgraded') {
    if (kept === null) throw new CtlError('No replica has kept the old data: restore a backup')
    if (group.settings.paused) throw new CtlError('The cluster is paused: matriarchctl resume')
    // A member reports `way_back` while it stays stopped with the data of the old version.
    if (!memberNamed(group.view, kept)?.data.problems.some(({ code }) => code === 'way_back'))
      throw new CtlError(`${kept} does not say that it has the old data. Does its agent run?`)
    const leader = lockOwner(group.view) ?? record.leader
    terminal.write(
      `${scope} LOSES all that was written since the upgrade. ${leader} keeps it beside its data directory, in *.before-back-*\n${strictModeText(group.settings, true)}`,
    )
    if (!force) await confirmName(session.terminal, scope)
    await writeNextPhase(session, upgrade, { phase: 'returning', leader })
  } else if (phase !== 'returning' && phase !== 'returned') throw refusal('There is no way back now', upgrade)
  const done = await awaitPrimary(session, scope)
  if (done.record.phase !== 'returned') throw refusal('The way back was given up', done)
  await awaitCommits(session, scope, null)
  terminal.write(`Success: ${inPlaceText(done)}${partnerText(done)}`)
}

/** Ends the upgrade for good: the replica that kept the old version's data gives them up, so no rollback is possible afterwards. */
export async function finishInPlace(session: Session, upgrade: InPlaceState, force: boolean): Promise<void> {
  const { record, scope, group } = upgrade
  if (record.phase === 'finished') return session.terminal.write(inPlaceText(upgrade))
  if (record.phase !== 'upgraded' || !primaryRuns(group.view)) throw refusal('It cannot be finished now', upgrade)
  if (!force && record.kept !== null) {
    session.terminal.write(
      `${record.kept} gives up the data of PostgreSQL ${record.old.major}: then there is no way back\n`,
    )
    await confirmName(session.terminal, scope)
  }
  await writeNextPhase(session, upgrade, { phase: 'finished' })
  const copy =
    record.kept === null
      ? ''
      : `. ${record.kept} links its files, or else is reinitialized: matriarchctl upgrade status ${scope}`
  session.terminal.write(`Success: ${scope} stays on PostgreSQL ${record.new.major}${copy}\n${partnerText(upgrade)}`)
}

/** Calls the upgrade off, which is possible only until the new version is in force. */
export async function abortInPlace(session: Session, upgrade: InPlaceState): Promise<void> {
  const { record, scope } = upgrade
  if (record.phase === 'called off') return session.terminal.write(inPlaceText(upgrade))
  if (!canBeCalledOff(record)) throw refusal('It is too late for abort; see upgrade back', upgrade)
  await writeNextPhase(session, upgrade, { phase: 'called off', reason: 'matriarchctl upgrade abort' })
  session.terminal.write(`Success: ${scope} stays on PostgreSQL ${record.old.major}\n`)
}

async function writeNextPhase(session: Session, upgrade: InPlaceState, changes: Partial<InPlaceRecord>): Promise<void> {
  // While the user was asked, a replica may have noted its way in the record. After another step, or a new pause, the write fails.
  const latest = await readInPlace(session, upgrade.scope)
  const base = latest?.record.step === upgrade.record.step && !latest.group.settings.paused ? latest : upgrade
  return writeInPlace(session, { ...base, record: nextStep(base.record, changes) })
}

function refusal(text: string, upgrade: InPlaceState): CtlError {
  return new CtlError(`${text}. ${inPlaceText(upgrade).trim()}`)
}
