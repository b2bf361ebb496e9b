/**
 * Ends a major upgrade by logical replication, on the new cluster (`finish`) or on the old one (`abort`). The cluster
 * that stays loses the subscriptions, slots and settings of the upgrade. `scope` names the old cluster, whose dynamic
 * configuration has the upgrade record, and the record's `peer` names the new one.
 */

import type { DynamicConfig } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { printUpgradeRecord, type Side, type UpgradeRecord } from '../../upgrade/core/record.ts'
import { withoutUpgradeSettings } from '../../upgrade/core/settings.ts'
import { hasDifference, lastVerificationText } from '../../upgrade/core/verification.ts'
import { removeUpgradeObjects, unsubscribe } from '../../upgrade/following/following.ts'
import { setSide, sideState } from '../../upgrade/following/side.ts'
import { lastVerification } from '../../upgrade/verify/result.ts'
import { readGroup, tryWriteConfig } from '../dcs/reading.ts'
import { CtlError, messageOf } from '../errors.ts'
import type { Session } from '../session.ts'
import { readUpgradeRecordOf, withSide } from './sides.ts'
import { KNOWN_DIFFERENCE, localWriteTexts } from './status.ts'
import { warnOfSetup } from './warnings.ts'

/**
 * Ends the upgrade on the new version. There is no way back then, so the last result of `upgrade verify` is shown first, and the user has to accept
 * a known difference. The old cluster keeps its data, and goes on refusing clients.
 */
export async function finish(session: Session, scope: string, acceptsDifferences: boolean): Promise<void> {
  const record = await markFinished(session, scope, 'new', async (current) => {
    const last = await withSide(session, current.peer, ({ server }) => lastVerification([server]))
    session.terminal.write(`${lastVerificationText(scope, last)}\n`)
    const writes = await abandonedWrites(session, scope, current)
    const reasons = [...writes, ...(hasDifference(last) ? [KNOWN_DIFFERENCE] : [])]
    if (reasons.length > 0 && !acceptsDifferences)
      throw new CtlError(`The upgrade was not finished: ${reasons.join('; ')}`)
    for (const text of writes) session.log.warning(text)
    await warnOfSetup(session, scope, current)
  })
  await makeOrdinaryCluster(session, record.peer, record, record.routedAs ?? scope)
  const databases = Object.keys(record.slots)
  // The old cluster may be gone already.
  await withSide(session, scope, ({ server }) => unsubscribe(server, databases)).catch((error: unknown) =>
    session.log.warning(`${scope} could not be notified: ${messageOf(error)}`),
  )
  session.terminal.write(
    `Success: ${record.peer} does not depend on ${scope} any more. Clients cannot write to ${scope}; its data are still there.\n` +
      `Name the members of ${record.peer} in each router.yml before you stop the agents of ${scope}\n`,
  )
}

/** Ends the upgrade on the old version, as if there had been none. Writes that only the new cluster has cause a warning, not a refusal. */
export async function abort(session: Session, scope: string): Promise<void> {
  const record = await markFinished(session, scope, 'old', async (current) => {
    const { view } = await readGroup(session, current.peer)
    // A new cluster that was never initialized has no writes to check.
    if (view.initialize)
      for (const text of await abandonedWrites(session, current.peer, current)) session.log.warning(text)
  })
  await makeOrdinaryCluster(session, scope, record, record.routedAs ?? scope)
  session.terminal.write(
    `Success: ${scope} is as before. ${record.peer} is not needed any more: stop its agents, then matriarchctl remove ${record.peer}\n`,
  )
}

/**
 * Lists the writes that exist only in the cluster that is given up.
 * A failure is only logged, because an upgrade must be able to end when that cluster is gone.
 */
function abandonedWrites(session: Session, scope: string, record: UpgradeRecord): Promise<readonly string[]> {
  return withSide(session, scope, (side) => localWriteTexts(side, record)).catch((error: unknown) => {
    session.log.warning(`${scope} was not checked for writes of superusers: ${messageOf(error)}`)
    return []
  })
}

/**
 * Marks the upgrade record as finished, with the clients on `side`, the old or the new cluster. The write is conditional and precedes every other
 * change, so if a cutover begins at the same time, only one of the two succeeds.
 * @param review runs before the write, and throws if the upgrade must not end yet
 */
async function markFinished(
  session: Session,
  scope: string,
  side: Side,
  review: (record: UpgradeRecord) => Promise<void>,
): Promise<UpgradeRecord> {
  const stored = await readUpgradeRecordOf(session, scope)
  if (!stored) throw new CtlError(`${scope} is not being upgraded`)
  const { record, config } = stored
  if (record.isMoving) throw new CtlError('Clients are being moved: try again in a moment')
  if (record.clients !== side)
    throw new CtlError(
      side === 'new'
        ? `Clients are still on ${scope}: matriarchctl upgrade switch ${scope}, or upgrade abort ${scope}`
        : `Clients are on ${record.peer}: matriarchctl upgrade back ${scope}, or upgrade finish ${scope}`,
    )
  // An earlier run has got this far, and this one repeats the cleanup.
  if (record.isFinished) return record
  await review(record)
  const finished = { ...record, step: record.step + 1, isFinished: true }
  await writeUpgradeSection(session, scope, config, finished, printUpgradeRecord(finished))
  return finished
}

/**
 * Turns the cluster that has the clients into an ordinary cluster. Its configuration keeps the name by which routers find it, and the last step
 * number of the upgrade, which routers remember.
 */
function makeOrdinaryCluster(session: Session, scope: string, record: UpgradeRecord, routedAs: string): Promise<void> {
  return withSide(session, scope, async ({ server, applyRecord }) => {
    // The agent opens the cluster to the clients that still wait. In case the agent is down, this command then opens it itself.
    await applyRecord()
    if (await sideState(server)) await setSide(server, { step: record.step, isOpen: true })
    await removeUpgradeObjects(server)
    const { config } = (await readGroup(session, scope)).view
    if (!config) throw new CtlError(`${scope} has no dynamic configuration`)
    await writeUpgradeSection(session, scope, config, record, { of: routedAs, finished: record.step })
  })
}

/** Replaces the section `upgrade` of the dynamic configuration. The same write removes the slots and settings that the upgrade added. */
async function writeUpgradeSection(
  session: Session,
  scope: string,
  config: DynamicConfig,
  record: UpgradeRecord,
  upgrade: JsonObject,
): Promise<void> {
  const document = { ...withoutUpgradeSettings(config.document, record), upgrade }
  const written = await tryWriteConfig(session, { cluster: scope, group: null }, document, config.version)
  if (written.kind !== 'done')
    throw new CtlError(`The configuration of ${scope} was not changed: ${written.reason}. Run this again`)
}
