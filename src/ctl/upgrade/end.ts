import { isObject, type JsonObject } from '../../cluster/json.ts'
import { withBudget } from '../../ports/clock.ts'
import { printUpgradeRecord, type UpgradeRecord } from '../../upgrade/core/record.ts'
import { removeTraces, unsubscribe } from '../../upgrade/following/following.ts'
import { setSide } from '../../upgrade/following/side.ts'
import { CtlError, messageOf } from '../errors.ts'
import { readSnapshot, STORE_LIMIT_MS } from '../reading.ts'
import type { Session } from '../session.ts'
import { type ClusterSide, openSide, openTree, recordOf } from './sides.ts'

/** Ends the upgrade on the new version: from then on there is no way back. The old cluster stays closed, with its data. */
export async function finish(session: Session, scope: string): Promise<void> {
  const record = await settledRecord(session, scope)
  if (record.clients === 'old')
    throw new CtlError(`Clients are still on ${scope}: matriarchctl upgrade switch ${scope}, or upgrade abort ${scope}`)
  const step = record.step + 1
  // First the new cluster forgets the old one: the other way round nobody would tell it that it is open.
  await changeConfig(session, record.peer, (document) => ({
    ...withoutSlots(document, record),
    upgrade: { of: scope, finished: step },
  }))
  await changeConfig(session, scope, (document) => ({
    ...withoutSlots(document, record),
    upgrade: printUpgradeRecord({ ...record, step, isFinished: true }),
  }))
  const databases = Object.keys(record.slots)
  await withSide(session, record.peer, ({ server }) => removeTraces(server, databases))
  // The old cluster may be gone already.
  await withSide(session, scope, ({ server }) => unsubscribe(server, databases)).catch((error: unknown) =>
    session.log.warning(`${scope} could not be told: ${messageOf(error)}`),
  )
  session.terminal.write(
    `Success: ${record.peer} does not depend on ${scope} any more. Clients cannot write to ${scope}; its data are still there.\n` +
      `Name the members of ${record.peer} in each router.yml before you stop the agents of ${scope}\n`,
  )
}

/** Ends the upgrade on the old version, as if there had been none. */
export async function abort(session: Session, scope: string): Promise<void> {
  const record = await settledRecord(session, scope)
  if (record.clients === 'new')
    throw new CtlError(`Clients are on ${record.peer}: matriarchctl upgrade back ${scope}, or upgrade finish ${scope}`)
  await withSide(session, scope, async ({ server }) => {
    await setSide(server, { step: record.step, isOpen: true })
    await removeTraces(server, Object.keys(record.slots))
  })
  await changeConfig(session, scope, (document) => {
    const { upgrade: _upgrade, ...others } = withoutSlots(document, record)
    return others
  })
  session.terminal.write(
    `Success: ${scope} is as before. ${record.peer} is not needed any more: stop its agents, then matriarchctl remove ${record.peer}\n`,
  )
}

async function settledRecord(session: Session, scope: string): Promise<UpgradeRecord> {
  const stored = await recordOf(session, scope)
  if (!stored) throw new CtlError(`${scope} is not being upgraded`)
  if (stored.record.isMoving) throw new CtlError('Clients are being moved: try again in a moment')
  return stored.record
}

async function withSide(session: Session, scope: string, work: (side: ClusterSide) => Promise<void>): Promise<void> {
  const side = await openSide(session, scope)
  try {
    await work(side)
  } finally {
    side.server.close()
  }
}

async function changeConfig(
  session: Session,
  scope: string,
  change: (document: JsonObject) => JsonObject,
): Promise<void> {
  const { config } = (await readSnapshot(session, scope, null)).groups[0].view
  if (!config) throw new CtlError(`${scope} has no dynamic configuration`)
  const tree = await openTree(session, scope)
  const written = await withBudget(session.clock, STORE_LIMIT_MS, session.signal, (budget) =>
    tree.writeConfig(change(config.document), config.version, budget),
  )
  if (written.kind !== 'done')
    throw new CtlError(`The configuration of ${scope} was not changed: ${written.reason}. Run this again`)
}

function withoutSlots(document: JsonObject, { slots }: UpgradeRecord): JsonObject {
  const { slots: section, ...others } = document
  if (!isObject(section)) return document
  const own = Object.values(slots)
  const kept = Object.fromEntries(Object.entries(section).filter(([name]) => !own.includes(name)))
  return Object.keys(kept).length === 0 ? others : { ...others, slots: kept }
}
