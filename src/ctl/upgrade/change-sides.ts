/**
 * The cutover (`upgrade switch`) and the rollback (`upgrade back`) of a major upgrade by logical replication. Its two sides are the cluster of the
 * old version and that of the new one. Only one is open to clients, and the other subscribes to it.
 */

import { otherSide, type Side } from '../../upgrade/core/record.ts'
import { lastVerificationText } from '../../upgrade/core/verification.ts'
import { unreplicatedTables } from '../../upgrade/following/compare.ts'
import { resubscribe } from '../../upgrade/following/following.ts'
import { copyDatabasePrivileges, recordPrimaryIsComplete } from '../../upgrade/following/side.ts'
import { moveClients } from '../../upgrade/moving/move.ts'
import { lastVerification } from '../../upgrade/verify/result.ts'
import { CtlError } from '../errors.ts'
import { poll } from '../poll.ts'
import type { Session } from '../session.ts'
import { withProgress } from '../term/progress.ts'
import { openTree, readUpgradeRecordOf, withSides } from './sides.ts'
import type { Obstacle } from './status.ts'
import { agentRoles, obstaclesOf, upgradeStatus, type Waivers } from './status.ts'
import { warnOfContents, warnOfJobs, warnOfSetup } from './warnings.ts'

/** A subscription that was just enabled needs up to 5 s to become ready. */
const READY_MS = 60_000
const POLL_MS = 250

export interface ChangeOptions extends Waivers {
  /** The cluster that clients move to: that of the old or of the new version. */
  readonly to: Side
  /** The longest time for which clients may have to wait. The cutover is called off if it would take longer. */
  readonly limitMs: number
  /** Transactions that are still open are terminated, instead of making the cutover fail. */
  readonly endsTransactions: boolean
}

/**
 * Moves the clients between the cluster of the old version and that of the new one. The checks before the cutover do not affect clients. They show
 * the last result of `upgrade verify`, and the relations that are not replicated. The printed waiting time ends when the target opens. The command
 * then waits until each router has redirected its PgBouncer and reaches the target, and names one that does not.
 */
export async function cutOver(
  session: Session,
  scope: string,
  { to, limitMs, endsTransactions, ...waivers }: ChangeOptions,
): Promise<void> {
  const { terminal, clock, signal } = session
  const found = await readUpgradeRecordOf(session, scope)
  if (!found) throw new CtlError(`${scope} is not prepared: matriarchctl upgrade prepare ${scope} --to MAJOR`)
  const { record } = found
  const name = to === 'old' ? scope : record.peer
  if (record.clients === to) return terminal.write(`Clients are on ${name} already\n`)
  await withSides(session, scope, record, async (sides) => {
    terminal.write(`${lastVerificationText(scope, await lastVerification([sides.old.server, sides.new.server]))}\n`)
    let obstacles: readonly Obstacle[] = []
    await withProgress(session, 'Waiting for the other cluster', READY_MS, () =>
      poll(session, { everyMs: POLL_MS, limitMs: READY_MS }, async () => {
        obstacles = obstaclesOf(await upgradeStatus(record, sides, agentRoles(session)), waivers)
        return obstacles.length === 0 || obstacles.some(({ isTemporary }) => !isTemporary)
      }),
    )
    if (obstacles.length > 0)
      throw new CtlError(
        `Clients stay where they are. ${obstacles.map(({ text }) => text).join('; ')}. See matriarchctl upgrade status ${scope}`,
      )
    // The user vouches that no change of leader has lost rows, so each cluster records its present primary as complete.
    if (waivers.isAfterSwitchover)
      for (const { server } of [sides.old, sides.new]) await recordPrimaryIsComplete(server)
    // The cluster that clients leave becomes the subscriber. Its subscription is created again if it lacks tables, such as recently created ones.
    const { server: source } = sides[record.clients]
    for (const database of Object.keys(record.slots))
      if ((await unreplicatedTables(source, database)).length > 0) await resubscribe(source, database)
    if (to === 'new') await warnOfSetup(session, scope, record)
    await warnOfContents(session, source, record)
    await warnOfJobs(session, source, sides[to].server)
    // Database privileges are not replicated. The target saves them now, and applies them when it opens.
    await copyDatabasePrivileges(source, sides[to].server)
    const routers = await sides[record.clients].routers()
    const stored = await readUpgradeRecordOf(session, scope)
    if (stored?.record.step !== record.step)
      throw new CtlError('Another client has changed the upgrade meanwhile: try again')
    const tree = await openTree(session, scope)
    const moved = await moveClients({ clock, tree, sides, limitMs, endsTransactions, signal }, stored)
    if (moved.kind === 'called off')
      throw new CtlError(`Clients stay on ${sides[otherSide(to)].scope}: ${moved.reason}`)
    if (moved.kind === 'not open yet')
      throw new CtlError(`Clients belong to ${name} now, and go on when its agent opens it: ${moved.reason}`)
    for (const { name: step, tookMs } of moved.steps) session.log.info(`${step}: ${Math.round(tookMs)} ms`)
    const problem = await sides[to].awaitRouters(routers)
    if (problem !== null)
      throw new CtlError(
        `${name} is open, but clients may not reach it. ${problem}. See the log of each router, or return: matriarchctl upgrade ${to === 'new' ? 'back' : 'switch'} ${scope}`,
      )
    if (sides[to].group.view.members.length < sides[record.clients].group.view.members.length)
      session.log.warning(
        `${name} has fewer members than the cluster that clients have left: matriarchctl list ${name}`,
      )
    if (routers.length === 0) session.log.warning(`There is no router: point your clients at ${name} yourself`)
    terminal.write(`Success: clients are on ${name}. They waited for ${Math.round(moved.heldMs)} ms\n`)
  })
}
