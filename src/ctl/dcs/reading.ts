import { withHint } from '../../cluster/connections/connection-hints.ts'
import type { Version } from '../../cluster/keys/stored.ts'
import type { DynamicConfig } from '../../cluster/keys/view.ts'
import { type ClusterView, EMPTY_VIEW } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Budget } from '../../ports/clock.ts'
import type { StoreOutcome } from '../../ports/dcs.ts'
import { isRouterFile } from '../application-host/router-file.ts'
import { CtlError, SetupError } from '../errors.ts'
import { ownAgents } from '../members/calls.ts'
import { withLimit } from '../poll.ts'
import type { ClusterStore, Session } from '../session.ts'
import { withProgress } from '../term/progress.ts'
import { type Group, groupOf, type Snapshot } from './snapshot.ts'
import { askWithoutStore, DcsUnreachableError } from './without-store.ts'

/** The time limit for the DCS, including the attempts at all its addresses. It is the tool's `retry_timeout` (spec ctl.md 2.2). */
export const STORE_LIMIT_MS = 10_000
/** A command that can ask the members instead waits only this long for the DCS. */
const SHORT_STORE_LIMIT_MS = 3_000

/** The cluster to work on: as named, or the configured scope. */
export function clusterName(session: Session, given: string | null): string {
  const name = given ?? session.config.scope
  if (name !== null && name !== '') return name
  throw new CtlError(noClusterText(session))
}

function noClusterText({ config, program }: Session): string {
  if (isRouterFile(config.document))
    return "Only status, why and drill work with the router's file: run this command on a member"
  if (config.foundFile !== null) return `No cluster was named, and ${config.foundFile} has no scope`
  return `No cluster was named: name the configuration file of an agent (${program} -c FILE ...), which says its cluster and its DCS. On an application's host only status, why and drill work`
}

/** The group to work on, for commands whose `--group` defaults to the configured one (spec ctl.md 2.5). */
export function groupOrConfigured(session: Session, given: number | null): number | null {
  if (given !== null && session.config.router)
    throw new CtlError("The router's file leads to one Citus group only: use --group on a member")
  return given ?? session.config.citus?.group ?? null
}

/**
 * Reads a cluster. With Citus and without a group, it reads all groups.
 * @throws {DcsUnreachableError} with the members' own reports if the DCS does not answer
 */
export async function readSnapshot(
  session: Session,
  cluster: string,
  group: number | null,
  limitMs = STORE_LIMIT_MS,
): Promise<Snapshot> {
  try {
    return await snapshotOf(session, { cluster, group }, limitMs)
  } catch (error) {
    throw error instanceof DcsUnreachableError ? await askWithoutStore(session, { cluster, group }, error) : error
  }
}

/** Reads a cluster without Citus, or one group of a formation. Without a number that is the coordinator's. */
export async function readGroup(session: Session, cluster: string, group: number | null = null): Promise<Group> {
  return (await readSnapshot(session, cluster, group)).groups[0]
}

/** As `readGroup`, for the Citus group of the configuration file. */
export function readOwnGroup(session: Session, cluster: string): Promise<Group> {
  return readGroup(session, cluster, groupOrConfigured(session, null))
}

/** @throws {SetupError} if the cluster has no dynamic configuration */
export function requireConfig({ view, cluster }: Group): DynamicConfig {
  if (view.config) return view.config
  throw new SetupError(`The config key does not exist in the cluster ${cluster}`)
}

/**
 * Reads a cluster for a command that only reports. It gives up on the DCS sooner, and the members' own reports are shown instead. Commands that act
 * use `readSnapshot`, which waits long enough for a DCS that is slow or electing its own leader.
 */
export function readSnapshotOrMembers(session: Session, cluster: string, group: number | null): Promise<Snapshot> {
  const canAskMembers = ownAgents(session, cluster, group).length > 0
  return readSnapshot(session, cluster, group, canAskMembers ? SHORT_STORE_LIMIT_MS : STORE_LIMIT_MS)
}

async function snapshotOf(session: Session, { cluster, group }: KeyTreeId, limitMs: number): Promise<Snapshot> {
  const named = (number: number | null, view: ClusterView): Group => ({ ...groupOf(number, view), cluster })
  if (group === null && session.config.citus !== null) {
    const found = await askStore(session, { cluster, group }, (store, budget) => store.loadGroups(budget), limitMs)
    const views = [...found].sort(([a], [b]) => a - b).map(([number, view]) => named(number, view))
    const main = views.find(({ number }) => number === 0) ?? named(0, EMPTY_VIEW)
    return { cluster, extent: 'formation', groups: [main, ...views.filter((one) => one !== main)] }
  }
  const view = await askStore(session, { cluster, group }, (store, budget) => store.load(budget), limitMs)
  return { cluster, extent: group === null ? 'cluster' : 'group', groups: [named(group, view)] }
}

/** Identifies one key tree in the DCS. */
export interface KeyTreeId {
  readonly cluster: string
  readonly group: number | null
}

type Question<T> = (store: ClusterStore, budget: Budget) => Promise<StoreOutcome<T>>

/** Runs one DCS operation, and throws unless it has succeeded. */
export async function askStore<T>(
  session: Session,
  place: KeyTreeId,
  ask: Question<T>,
  limitMs = STORE_LIMIT_MS,
): Promise<T> {
  const outcome = await tryStore(session, place, ask, limitMs)
  if (outcome.kind === 'done') return outcome.value
  throw new DcsUnreachableError(
    `${session.stores.description} did not answer: ${withHint(outcome.reason, session.stores.section)}`,
  )
}

/** Runs one DCS operation within its time limit, which includes connecting, and shows progress meanwhile. */
export async function tryStore<T>(
  session: Session,
  place: KeyTreeId,
  ask: Question<T>,
  limitMs = STORE_LIMIT_MS,
): Promise<StoreOutcome<T>> {
  const { stores } = session
  return withLimit(session, limitMs, (budget) =>
    withProgress(session, `Waiting for ${stores.description}`, limitMs, async () =>
      ask(await stores.open(place.cluster, place.group, budget), budget),
    ),
  )
}

/** Replaces the dynamic configuration, unless it has changed since it was read at `version`. */
export function tryWriteConfig(
  session: Session,
  place: KeyTreeId,
  document: JsonObject,
  version: Version | null,
): Promise<StoreOutcome> {
  return tryStore(session, place, (store, budget) => store.writeConfig(document, version, budget))
}

/** Replaces the dynamic configuration that was read at `version`. @throws {CtlError} */
export async function storeConfig(
  session: Session,
  place: KeyTreeId,
  document: JsonObject,
  version: Version | null,
): Promise<void> {
  const { description } = session.stores
  const written = await tryWriteConfig(session, place, document, version)
  if (written.kind === 'refused' && 'isFinal' in written)
    throw new CtlError(`${description} rejected the configuration: ${written.reason}`)
  if (written.kind === 'refused') throw new CtlError('Config modification aborted due to concurrent changes')
  if (written.kind === 'unknown')
    throw new CtlError(
      `${description} did not answer, the configuration may or may not have been changed: ${written.reason}`,
    )
}
