/**
 * `upgrade prepare` begins a major upgrade by logical replication, and is run twice. The first run checks the old cluster, creates its publications
 * and waits for its slots. The second, once the new cluster has a leader, makes each cluster subscribe to the other.
 */

import { randomBytes } from 'node:crypto'
import { lockOwner } from '../../cluster/keys/view.ts'
import { scramSecret } from '../../postgres/bootstrap/scram.ts'
import { capacityOf } from '../../upgrade/check/inspect.ts'
import { subscriberLimitFindings } from '../../upgrade/core/capacity.ts'
import { foreignAgentsRefusal } from '../../upgrade/core/in-place/plan.ts'
import { inPlaceRecordOf, isInPlaceUpgradeOver } from '../../upgrade/core/in-place/record.ts'
import { newScope } from '../../upgrade/core/member-file.ts'
import { parseUpgradePointer, type UpgradeRecord } from '../../upgrade/core/record.ts'
import { withUpgrade } from '../../upgrade/core/settings.ts'
import {
  exemptFromTimeout,
  missingSlots,
  movedSlots,
  prepareSource,
  serversOf,
  setPassword,
  subscribe,
} from '../../upgrade/following/following.ts'
import { readCopyPosition, recordPrimaryIsComplete, upgradeAttemptId } from '../../upgrade/following/side.ts'
import { readGroup, tryWriteConfig } from '../dcs/reading.ts'
import type { Group } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { poll } from '../poll.ts'
import type { Session } from '../session.ts'
import { withProgress } from '../term/progress.ts'
import { requirePassedCheck } from './check.ts'
import { leaderServer } from './leader-server.ts'
import { type ClusterSide, isSubscribed, readUpgradeRecordOf, withSides } from './sides.ts'

const SLOTS_LIMIT_MS = 120_000
const POLL_MS = 500

export interface PrepareOptions {
  readonly to: number
  readonly binDir: string | null
}

/**
 * Sets up the logical replication between the old and the new cluster. A second run resumes, and keeps what exists.
 */
export async function prepare(session: Session, scope: string, options: PrepareOptions): Promise<void> {
  const { terminal } = session
  const group = await readGroup(session, scope)
  const record =
    (await readUpgradeRecordOf(session, scope))?.record ?? (await checkAndRecordUpgrade(session, scope, group, options))
  // An upgrade that has ended with the clients on the old cluster was aborted.
  if (record.isFinished)
    throw new CtlError(
      `This upgrade has ended: matriarchctl upgrade ${record.clients === 'old' ? 'abort' : 'finish'} ${scope} does the rest`,
    )
  if (record.peer !== newScope(scope, options.to))
    throw new CtlError(`${scope} moves to ${record.peer} already: matriarchctl upgrade abort ${scope} ends that`)
  await leaderServer(session, scope, group).closeAfter(async (server) => {
    await prepareSource(server, Object.keys(record.slots))
    // The leader's agent creates the slots that the upgrade record names.
    const hasSlots = async (): Promise<boolean> => (await missingSlots(server, record.slots)).length === 0
    const areMade = await withProgress(session, 'Waiting for the slots', SLOTS_LIMIT_MS, () =>
      poll(session, { everyMs: POLL_MS, limitMs: SLOTS_LIMIT_MS }, hasSlots),
    )
    if (!areMade) throw new CtlError('The leader does not make the slots: see its log')
  })
  const newCluster = await readGroup(session, record.peer)
  if (lockOwner(newCluster.view) === null)
    return terminal.write(
      `${scope} is prepared. Next, on each host of the new cluster:\n` +
        `  matriarchctl upgrade member ${scope} --to ${options.to}${options.binDir === null ? '' : ` --bin-dir ${options.binDir}`} --file /etc/matriarch/${record.peer}.yml\n` +
        `Start an agent with that file. When it leads ${record.peer}, run upgrade prepare again\n`,
    )
  await withSides(session, scope, record, async ({ old, new: newSide }) => {
    if ((await upgradeAttemptId(newSide.server)) !== (await upgradeAttemptId(old.server)))
      throw new CtlError(
        `${newSide.scope} was not copied for this upgrade, and would lack rows. If it is left from one that was aborted: stop its agents, delete their data, and run matriarchctl remove ${newSide.scope}`,
      )
    const tooLowSettings = subscriberLimitFindings(await capacityOf(newSide.server), Object.keys(record.slots).length)
    if (tooLowSettings.length > 0)
      throw new CtlError(
        `${newSide.scope} cannot follow all databases. ${tooLowSettings.flatMap(({ text, todo }) => [text, ...todo]).join('. ')}`,
      )
    if (!(await isSubscribed(newSide, record)) || !(await isSubscribed(old, record)))
      await subscribeBothWays(session, record, old, newSide)
    for (const side of [old, newSide]) {
      // `transaction_timeout` must not cancel the replication of a long transaction.
      await exemptFromTimeout(side.server)
      const problem = await side.applyRecord()
      if (problem !== null) throw new CtlError(`${side.scope} does not do what the DCS says: ${problem}`)
    }
  })
  terminal.write(`Success: ${record.peer} follows ${scope}. matriarchctl upgrade status ${scope} says how far it is\n`)
}

/** Records the upgrade in the DCS. From then on the agents take part. */
async function checkAndRecordUpgrade(
  session: Session,
  scope: string,
  group: Group,
  options: PrepareOptions,
): Promise<UpgradeRecord> {
  const { view } = group
  const refusal = foreignAgentsRefusal(view.members)
  if (refusal !== null) throw new CtlError(refusal)
  if (!view.config) throw new CtlError(`${scope} has no dynamic configuration`)
  // A cluster that was the target of an earlier upgrade still points to its source.
  const earlier = parseUpgradePointer(view.config.document['upgrade'])
  if (earlier?.finishedAt === null)
    throw new CtlError(`${scope} is the target of another upgrade: matriarchctl upgrade status ${earlier.of}`)
  const inPlace = inPlaceRecordOf(view.config.document)
  if (inPlace && !isInPlaceUpgradeOver(inPlace))
    throw new CtlError(`An in-place upgrade is not finished: matriarchctl upgrade status ${scope}`)
  const checked = await requirePassedCheck(session, scope, group, options)
  const databases = checked.source.databases.map(({ name }) => name)
  const slots = Object.fromEntries(databases.map((name, i) => [name, `matriarch_upgrade_${i + 1}`]))
  const record: UpgradeRecord = {
    peer: newScope(scope, options.to),
    // The step number goes on from that of earlier upgrades, because routers remember the last one that they saw.
    step: Math.max(inPlace?.step ?? 0, earlier?.finishedAt ?? 0) + 1,
    clients: 'old',
    clientsSince: 0,
    isMoving: false,
    slots,
    isFinished: false,
    // The routers still know this cluster by the name that it had before the earlier upgrade.
    ...(earlier ? { routedAs: earlier.of } : {}),
  }
  const { document, version } = view.config
  const written = await tryWriteConfig(session, { cluster: scope, group: null }, withUpgrade(document, record), version)
  if (written.kind !== 'done') throw new CtlError(`The configuration was not changed: ${written.reason}`)
  return record
}

/** Subscribes in both directions at once, so that a rollback is possible before the first client writes on the new version. */
async function subscribeBothWays(
  session: Session,
  record: UpgradeRecord,
  old: ClusterSide,
  newSide: ClusterSide,
): Promise<void> {
  const copiedLsn = await readCopyPosition(newSide.server)
  if (copiedLsn === null) throw new CtlError(`${newSide.scope} was not made by matriarchctl upgrade copy`)
  // A slot that has advanced beyond the copy's LSN would skip changes. That is a fault only while the new cluster still has to subscribe.
  const moved = await movedSlots(old.server, record.slots, copiedLsn)
  const isUnsubscribed = !(await isSubscribed(newSide, record))
  if (isUnsubscribed && moved.length > 0)
    throw new CtlError(
      `The copy is too old for the slots of ${moved.join(', ')}: recreate the first member of ${newSide.scope}`,
    )
  const missing = await missingSlots(newSide.server, record.slots)
  if (missing.length > 0)
    throw new CtlError(`${newSide.scope} has no slots for ${missing.join(', ')} yet: try again in a moment`)
  // Each cluster records its primary's timeline, and a change of that timeline is taken for a failover that may have lost rows. As a copy, the new
  // cluster has inherited the old cluster's record, so its own timeline is recorded now.
  if (isUnsubscribed) await recordPrimaryIsComplete(newSide.server)
  const password = randomBytes(24).toString('hex')
  for (const { server } of [old, newSide]) await setPassword(server, await scramSecret(password))
  const security = session.config.member?.replication?.security ?? {}
  await subscribe(newSide.server, record.slots, { hosts: serversOf(old.group.view), password, security })
  await subscribe(old.server, record.slots, { hosts: serversOf(newSide.group.view), password, security })
}
