/**
 * The last steps of a command that has replaced the leader's data. At first no standby has those data, so with `synchronous_mode_strict` every commit
 * waits. The command either waits for a standby too, or suspends strict mode if the user asks for that.
 */

import type { Member } from '../../cluster/keys/member.ts'
import { isNostream, isNosync } from '../../cluster/keys/tags.ts'
import { leaderMember, lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { flag } from '../cli/command.ts'
import { askStore, readGroup } from '../dcs/reading.ts'
import type { Group } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { callMember, hasStatus } from '../members/calls.ts'
import { lastingObstacle, poll } from '../poll.ts'
import type { Session } from '../session.ts'
import { withProgress } from '../term/progress.ts'
import { isStrict } from './verdict.ts'

const SUSPEND_FLAG = '--suspend-strict-mode'
/** The one obstacle to commits that does not make a restore a failure. */
const NO_STANDBY: Obstacle = { text: 'no synchronous standby streams' }
/** How long the cluster may take to accept commits once no standby is awaited any more. */
const COMMITS_LIMIT_MS = 120_000
/** A standby may first need a copy of the whole database. */
const STANDBY_LIMIT_MS = 86_400_000
const STANDBY_POLL_MS = 1000
const POLL_MS = 500

interface Obstacle {
  readonly text: string
}

export const SUSPEND_OPTION = flag(
  SUSPEND_FLAG,
  'Suspend synchronous_mode_strict until a standby streams, so that commits have one copy instead of waiting',
)

/** The sentence about strict mode in the confirmation prompt. `suspends` says whether the user has given `--suspend-strict-mode`. */
export function strictModeText(settings: ClusterSettings, suspends: boolean): string {
  if (settings.isStrictModeSuspended || (suspends && isStrict(settings)))
    return 'synchronous_mode_strict is suspended: commits have only one copy until a standby streams. Then it is in force again.\n'
  return isStrict(settings)
    ? `synchronous_mode_strict stays in force: commits wait until a standby streams, which may first need a reinit. With ${SUSPEND_FLAG} they do not wait, and have only one copy.\n`
    : ''
}

/** Whether a current member can become a synchronous standby of `leader`, once that member has the leader's new data. */
function hasFutureStandby(members: readonly Member[], leader: string | null): boolean {
  return members.some(
    ({ name, data }) =>
      name !== leader &&
      !isNosync(data.tags) &&
      !isNostream(data.tags) &&
      // Such a member stays stopped with the data of the old major version, for the rollback of an upgrade.
      !data.problems.some(({ code }) => code === 'way_back'),
  )
}

/** Warns that the cluster will take no commits with new data on its leader, because no member can confirm them. */
export function warnWithoutStandby({ log }: Session, { view, settings }: Group): void {
  if (isStrict(settings) && !hasFutureStandby(view.members, lockOwner(view)))
    log.warning(
      `No member can become a synchronous standby, so after the restore commits wait until one joins (synchronous_mode_strict). Start a replica, or use ${SUSPEND_FLAG}`,
    )
}

/**
 * Suspends strict mode until a standby has the new data. The leader ends the suspension as soon as the `sync` key lists a standby, and the standbys
 * that it lists now still have the old data. So the key is deleted first. Emptying its list would not be enough: while the key names the leader, the
 * leader writes the standbys that it remembers back into the key.
 */
export async function suspendStrictMode(session: Session, cluster: string, group: number | null): Promise<void> {
  const { view, settings } = await readGroup(session, cluster, group)
  const { config, sync } = view
  if (!config?.valid || !(isStrict(settings) || settings.isStrictModeSuspended)) return
  const place = { cluster, group }
  if (sync.leader !== null) await askStore(session, place, (store, budget) => store.deleteSync(sync.version, budget))
  const document = { ...config.document, strict_mode_suspended: true }
  await askStore(session, place, (store, budget) => store.writeConfig(document, config.version, budget))
}

/**
 * Tells the user what strict mode does to commits from now on. If `suspends` is set and commits are waiting for a standby, it also suspends strict
 * mode. Commits may be waiting because of an earlier run of the command.
 */
export async function applyStrictModeChoice(
  session: Session,
  cluster: string,
  { group: number, suspends }: { readonly group: number | null; readonly suspends: boolean },
): Promise<void> {
  const { terminal } = session
  const group = await readGroup(session, cluster, number)
  if (group.settings.isStrictModeSuspended)
    return terminal.write(
      `Commits have one copy until a standby streams. To make them wait instead: matriarchctl edit-config ${cluster} -s strict_mode_suspended=null\n`,
    )
  if (!lacksStandby(group)) return
  if (suspends) {
    terminal.write(strictModeText(group.settings, true))
    return suspendStrictMode(session, cluster, number)
  }
  const wait = expectsStandby(group)
    ? `This command waits for that for up to ${STANDBY_LIMIT_MS / 3_600_000} hours`
    : `No member can become one now, so this command waits only ${COMMITS_LIMIT_MS / 1000} s for one to join`
  terminal.write(
    `Commits wait until a synchronous standby streams (synchronous_mode_strict). ${wait}.\n` +
      `To accept commits with one copy instead, press Ctrl-C, and repeat the command with ${SUSPEND_FLAG}\n`,
  )
}

/** Whether commits wait: strict mode is on, and no standby in the `sync` key streams. */
function lacksStandby({ view, settings }: Group): boolean {
  const isStreaming = (name: string): boolean => memberNamed(view, name)?.data.replicationState === 'streaming'
  return isStrict(settings) && !view.sync.voters.some(isStreaming)
}

/** Whether commits wait for a standby, and one of the present members can become that standby. */
function expectsStandby(group: Group): boolean {
  const leader = lockOwner(group.view)
  return leader !== null && lacksStandby(group) && hasFutureStandby(group.view.members, leader)
}

/**
 * Waits until the cluster takes commits.
 * @throws {CtlError} if it takes none in time
 */
export async function awaitCommits(session: Session, cluster: string, group: number | null): Promise<void> {
  const obstacle = await awaitWritable(session, cluster, group, 0)
  if (obstacle !== null) throw noCommits(cluster, obstacle)
}

/**
 * Waits until a restored cluster takes commits. If only strict mode still holds them back, the restore itself has succeeded. That is a warning,
 * with the exit code of a refusal.
 * @param waitedMs how long the command has waited for the replicas already
 * @returns whether the cluster takes commits
 * @throws {CtlError} if it takes none for another reason
 */
export async function awaitRestoredCommits(
  session: Session,
  cluster: string,
  group: number | null,
  waitedMs: number,
): Promise<boolean> {
  const obstacle = await awaitWritable(session, cluster, group, waitedMs)
  if (obstacle === null) return true
  if (obstacle !== NO_STANDBY) throw noCommits(cluster, obstacle)
  session.log.warning(
    `${cluster} takes no commits: ${obstacle.text}. Start a replica, or repeat this command with ${SUSPEND_FLAG}`,
  )
  session.recordFailure()
  return false
}

function noCommits(cluster: string, obstacle: Obstacle): CtlError {
  return new CtlError(`${cluster} takes no commits: ${obstacle.text}. See matriarchctl status`)
}

/** @returns why the cluster still takes no commits when the wait ends, or `null` as soon as it takes them */
async function awaitWritable(
  session: Session,
  cluster: string,
  group: number | null,
  waitedMs: number,
): Promise<Obstacle | null> {
  const limitMs = Math.max(0, STANDBY_LIMIT_MS - waitedMs)
  const read = (): Promise<Group> => readGroup(session, cluster, group)
  await withProgress(session, 'Waiting for a synchronous standby', limitMs, () =>
    poll(session, { everyMs: STANDBY_POLL_MS, limitMs }, async () => !expectsStandby(await read())),
  )
  return withProgress(session, 'Waiting until the cluster takes commits', COMMITS_LIMIT_MS, () =>
    lastingObstacle(session, { everyMs: POLL_MS, limitMs: COMMITS_LIMIT_MS }, async () =>
      commitObstacle(session, await read()),
    ),
  )
}

/** Asks the leader's agent, and returns why the cluster takes no commits now, or `null` if it takes them. */
async function commitObstacle(session: Session, group: Group): Promise<Obstacle | null> {
  const member = leaderMember(group.view)
  if (!member) return { text: 'it has no leader' }
  // When commits wait for a standby, the check for writes succeeds at first and fails later. So the leader is then asked only whether it runs.
  const hasNoStandby = lacksStandby(group)
  const endpoint = hasNoStandby ? 'primary' : 'primary?writable=true'
  const answer = await callMember(session, { name: member.name, member }, { method: 'GET', endpoint })
  if (hasStatus(answer, 200)) return hasNoStandby ? NO_STANDBY : null
  return { text: answer.kind === 'answered' ? `${member.name} is not writable` : answer.reason }
}
