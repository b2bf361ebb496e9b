/**
 * `backups --setup` configures pgBackRest on every member. It tests the storage, creates the stanza, turns WAL archiving on, restarts the servers
 * that need it, and waits for a backup that has passed a restore test.
 */

import { dirname } from 'node:path'
import {
  CONFIG_DIR,
  configFileIn,
  isPlainPath,
  locationOf,
  managedFile,
  type Storage,
  secretsOf,
} from '../../backup/core/storage.ts'
import { storageId } from '../../backup/storage/file.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { hostOf, isLoopback } from '../../cluster/text/host-port.ts'
import type { Json, JsonObject } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { readOwnGroup, readSnapshot, storeConfig } from '../dcs/reading.ts'
import { allTargets, type Group, promotionCandidates, type Snapshot, type Target } from '../dcs/snapshot.ts'
import { CtlError, UsageError } from '../errors.ts'
import { answerText, callMember, documentOf, hasStatus } from '../members/calls.ts'
import { nameList } from '../members/selection.ts'
import { poll } from '../poll.ts'
import { BACK_IN_SERVICE_MS } from '../restart/rolling-restart.ts'
import { rollingUpdate } from '../restart/rolling-update.ts'
import type { MemberAnswer, Session } from '../session.ts'
import { ProgressDisplay } from '../term/progress.ts'
import { requireYes } from '../term/prompts.ts'
import { setupObstacle, withBackups } from './setup-plan.ts'
import { firstBackup } from './work.ts'

/*
 * Invariant: until the dynamic configuration is written, the only possible change is a new, empty stanza. Each later step follows from the
 * current state of the members and the repository, so the same command finishes a run that was killed.
 */

export interface SetupRequest {
  readonly cluster: string
  readonly storage: Storage
  readonly configDir: string | null
  /** New replicas are to be restored from the backups. */
  readonly replicasFromBackup: boolean
  readonly force: boolean
}

/** The answer to `GET /backup-storage`. */
export const StorageState = s.lazy(() => {
  const text = s.orNull(s.text)
  return s.snakeCase({ storageId: text, location: text, problem: text, archiveMode: text })
})

interface MemberStorage extends Target, s.Output<typeof StorageState> {}

interface ClusterState {
  readonly snapshot: Snapshot
  readonly members: readonly MemberStorage[]
  readonly leader: MemberStorage
}

const endpoint = 'backup-storage'
/** How long to wait for a member's answer to one set-up step. It is longer than the member's own limit for the step. */
const STEP_MS = 250_000
/** How long to wait for a leader, and for every member to be ready. */
const SETTLE_MS = 120_000
const POLL_MS = 1000

/** `matriarchctl backups --setup`. */
export async function setUpBackups(session: Session, request: SetupRequest): Promise<void> {
  const { cluster, storage, configDir, replicasFromBackup, force } = request
  const { terminal } = session
  if (configDir !== null && !isPlainPath(configDir))
    throw new UsageError(`Invalid value for '--config-dir': '${configDir}' is not an absolute path without spaces.`)
  const { settings } = await groupToSetUp(session, cluster)
  const installedFile = managedFile(settings.backup)
  const folder = configDir ?? (installedFile === null ? CONFIG_DIR : dirname(installedFile))
  const before = await awaitReadyCluster(session, cluster, null).catch(rethrowAsUnchanged)
  const { members, leader } = before
  const runStep = stepRunner(session, storage, folder, members)
  await checkStorage(runStep, storage, members).catch(rethrowAsUnchanged)
  terminal.write(`${nameList(members)} can use ${locationOf(storage)}\n`)
  for (const line of consequences(before, storage)) terminal.write(`${line}\n`)
  if (!force) await requireYes(terminal, `Set up the backups of ${cluster}?`)
  // `create` makes the stanza. `offer` hands the storage settings to each member, which uses them once the dynamic configuration has their ID.
  const { salt } = await runStep('create', [leader]).catch(rethrowAsUnchanged)
  // The storage ID is a salted hash of the settings. If they are installed already, the leader returns their salt, so that a repeated setup computes
  // the same ID.
  const savedStorage = typeof salt === 'string' ? { ...storage, salt } : storage
  await stepRunner(session, savedStorage, folder, members)('offer', members).catch(rethrowAsUnchanged)

  const { config } = (await groupToSetUp(session, cluster)).view
  const stanza = settings.backup?.stanza ?? cluster
  const wanted = { storageId: storageId(savedStorage), file: configFileIn(folder, stanza), stanza, replicasFromBackup }
  const document = withBackups(config?.document ?? {}, wanted)
  await storeConfig(session, { cluster, group: null }, document, config?.version ?? null)
  terminal.write('The dynamic configuration has the WAL archiving and the schedule\n')
  try {
    await restartWhereNeeded(session, await awaitReadyCluster(session, cluster, wanted.storageId))
    const label = await firstBackup(session, cluster)
    terminal.write(`Success: ${locationOf(storage)} has the backup ${label}, and it has passed a restore test\n`)
  } catch (error) {
    if (!(error instanceof CtlError)) throw error
    throw new CtlError(`${error.message}. Backups are configured. Remove the cause, and run the same command again`)
  }
  if (secretsOf(storage).length > 0)
    terminal.write('Keep the keys and any passphrase off these hosts too: no backup can be restored without them\n')
}

function rethrowAsUnchanged(error: unknown): never {
  throw error instanceof CtlError ? new CtlError(`Nothing was changed: ${error.message}`) : error
}

async function groupToSetUp(session: Session, cluster: string): Promise<Group> {
  const group = await readOwnGroup(session, cluster)
  const obstacle = setupObstacle(group)
  if (obstacle !== null) throw new CtlError(`Nothing was changed: ${obstacle}`)
  return group
}

/** Waits until there is a leader, each PostgreSQL answers, and each member has the storage `id`, if one is given. */
async function awaitReadyCluster(session: Session, cluster: string, id: string | null): Promise<ClusterState> {
  const display = new ProgressDisplay(session)
  let reason = ''
  const ready = await poll(session, { everyMs: POLL_MS, limitMs: SETTLE_MS }, async () => {
    const found = await readMembers(session, cluster, id)
    if (typeof found !== 'string') return found
    reason = found
    display.show([`Waiting for at most ${SETTLE_MS / 1000} s: ${reason}`])
    return null
  }).finally(() => display.clear())
  if (!ready) throw new CtlError(`after ${SETTLE_MS / 1000} s ${reason}`)
  return ready
}

/** Returns the cluster's state, or a text that says what is still awaited. */
async function readMembers(session: Session, cluster: string, id: string | null): Promise<ClusterState | string> {
  const snapshot = await readSnapshot(session, cluster, null)
  const members: MemberStorage[] = []
  for (const target of allTargets(snapshot)) {
    const { name } = target
    const answer = await callMember(session, target, { method: 'GET', endpoint, needsCredentials: true })
    if (answer.kind !== 'answered') return `${name} does not answer: ${answer.reason}`
    const document = documentOf(answer)
    if (!document) throw new CtlError(`${name}: ${reasonOf(answer)}`)
    // Patroni treats the unknown path as a health check.
    if (!('storage_id' in document)) throw new CtlError(`${name}: Patroni runs it; see matriarchctl migrate`)
    const state = s.readFields(StorageState, document)
    if (state.archiveMode === null) return `the PostgreSQL of ${name} does not answer`
    if (id !== null && state.storageId !== id)
      return `${name} has not configured pgBackRest${state.problem ? `: ${state.problem}` : ' yet'}`
    members.push({ ...target, ...state })
  }
  const leader = members.find(({ name }) => name === lockOwner(snapshot.groups[0].view))
  return leader ? { snapshot, members, leader } : 'the cluster has no leader'
}

function reasonOf(answer: MemberAnswer): string {
  if (answer.kind !== 'answered') return answer.reason
  return `${answerText(answer.body)}${answer.status === 409 ? '' : ` (status ${answer.status})`}`
}

/** Asks these members to take a step, and returns the last answer. Throws a CtlError that lists every refusal. */
type StepRunner = (step: string, on: readonly Target[]) => Promise<JsonObject>

function stepRunner(session: Session, storage: Storage, folder: string, members: readonly Target[]): StepRunner {
  const shared: Record<string, Json> = { storage, config_dir: folder, members: members.map(({ name }) => name) }
  return async (step, on) => {
    const call = { method: 'POST', endpoint, body: { ...shared, step }, limitMs: STEP_MS } as const
    const refusals = new Map<string, Target[]>()
    let last: JsonObject = {}
    for (const target of on) {
      const answer = await callMember(session, target, call)
      last = documentOf(answer) ?? {}
      if (!hasStatus(answer, 200)) refusals.set(reasonOf(answer), [...(refusals.get(reasonOf(answer)) ?? []), target])
    }
    const texts = [...refusals].map(([reason, refusing]) => `${nameList(refusing)}: ${reason}`)
    if (texts.length > 0) throw new CtlError(texts.join('; '))
    return last
  }
}

/** Each member writes a test file (`check`) and must see those of the others (`compare`), which proves that they share the storage. */
async function checkStorage(runStep: StepRunner, storage: Storage, members: readonly Target[]): Promise<void> {
  const exposed = members.filter(({ member: { data } }) => {
    const url = data.apiUrl ?? ''
    return !url.startsWith('https:') && !isLoopback(hostOf(url))
  })
  if (secretsOf(storage).length > 0 && exposed.length > 0)
    throw new CtlError(
      `the REST API of ${nameList(exposed)} has no TLS, and secrets are not sent in clear text. Set restapi.certfile, or configure backups by hand`,
    )
  try {
    await runStep('check', members)
    await runStep('compare', members)
  } finally {
    // A failed cleanup is ignored. A test file that is left in the storage is harmless, and the next run removes it.
    await runStep('clean', members).catch(() => undefined)
  }
}

function toRestart(members: readonly MemberStorage[]): readonly MemberStorage[] {
  return members.filter(({ archiveMode }) => archiveMode === 'off')
}

/** Whether the leader needs a restart for `archive_mode`, and no replica could take over from it by a switchover. */
function needsRestartInPlace({ members, leader }: ClusterState): boolean {
  return toRestart(members).includes(leader) && promotionCandidates(leader.group).length === 0
}

/** What the user is told before the confirmation: backups that are left behind, and the restarts for `archive_mode`. */
function consequences(found: ClusterState, storage: Storage): readonly string[] {
  const due = toRestart(found.members)
  const former = found.leader.location
  const how = needsRestartInPlace(found)
    ? `. No member can take over from ${found.leader.name}, so writes stop while it restarts`
    : due.includes(found.leader)
      ? `, and for ${found.leader.name} a switchover`
      : ''
  return [
    ...(former !== null && former !== locationOf(storage)
      ? [`The backups in ${former} stay there, but the cluster no longer uses or extends them.`]
      : []),
    ...(due.length > 0
      ? [`archive_mode needs a restart of ${nameList(due)}${how}. Their clients are disconnected.`]
      : []),
  ]
}

async function restartWhereNeeded(session: Session, found: ClusterState): Promise<void> {
  const { snapshot, members, leader } = found
  const restart = (target: Target, body: JsonObject): Promise<MemberAnswer> =>
    callMember(session, target, { method: 'POST', endpoint: 'restart', body, limitMs: BACK_IN_SERVICE_MS })
  const isInPlace = needsRestartInPlace(found)
  const names = toRestart(members).flatMap((one) => (isInPlace && one === leader ? [] : [one.name]))
  // The restart request demands the role `replica`, so that a member that has become the leader meanwhile refuses it.
  if (names.length > 0)
    await rollingUpdate(session, snapshot, { names, onlyPending: false, force: true }, (target) =>
      restart(target, { role: 'replica' }),
    )
  if (!isInPlace) return
  session.terminal.write(`Restarting ${leader.name}\n`)
  const answer = await restart(leader, {})
  if (!hasStatus(answer, 200)) throw new CtlError(`${leader.name} did not restart: ${reasonOf(answer)}`)
}
