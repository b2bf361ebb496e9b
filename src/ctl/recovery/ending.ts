/** What follows when a command has replaced the leader's data: at first no standby can confirm its commits. */
import { leaderMember, memberNamed } from '../../cluster/keys/view.ts'
import { parseProblems } from '../../cluster/reports/member-problem.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { askStore, readSnapshot } from '../dcs/reading.ts'
import type { Group, Target } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { follow, isInService } from '../follow.ts'
import { answerText, callMember, isAnswer, QUICK_MS } from '../members/calls.ts'
import { poll } from '../poll.ts'
import type { Session } from '../session.ts'
import { withProgress } from '../term/progress.ts'
import { isStrict } from './verdict.ts'

const DAY_MS = 86_400_000
const COMMITS_LIMIT_MS = 120_000
const POLL_MS = 500
/** A running replica that neither moves nor says why has had so long, and three cycles, to begin a rewind. */
const PATIENCE_MS = 60_000

/** For the confirmation. */
export function suspensionText(settings: ClusterSettings): string {
  return isStrict(settings) || settings.isStrictModeSuspended
    ? 'synchronous_mode_strict is suspended: commits have only one copy until a standby streams. Then it is in force again.\n'
    : ''
}

/**
 * For a paused cluster. The leader ends a suspension as soon as the `sync` key has a voter, and it writes back voters that it remembers
 * into a key that names it. So the key is deleted first: its voters have the data of before.
 */
export async function suspendStrictMode(session: Session, cluster: string, group: number | null): Promise<void> {
  const { view, settings } = (await readSnapshot(session, cluster, group)).groups[0]
  const { config, sync } = view
  if (!config?.valid || !(isStrict(settings) || settings.isStrictModeSuspended)) return
  const place = { cluster, group }
  if (sync.leader !== null) await askStore(session, place, (store, budget) => store.deleteSync(sync.version, budget))
  const document = { ...config.document, strict_mode_suspended: true }
  await askStore(session, place, (store, budget) => store.writeConfig(document, config.version, budget))
}

/** The replicas rewind by themselves. One that cannot is reinitialized. @returns whether all follow the leader's timeline */
export async function awaitReplicas(session: Session, group: Group): Promise<boolean> {
  const { clock, terminal, log } = session
  const { view, settings } = group
  const leader = leaderMember(view)
  // Until `upgrade finish`, one member stays stopped with the data of the old version.
  const replicas = view.members
    .filter((one) => one !== leader && !one.data.problems.some(({ code }) => code === 'way_back'))
    .map((member) => ({ name: member.name, group, member }))
  const copied = new Set<string>()
  const refusals = new Set<string>()
  const seen = new Map<string, { readonly progress: string; readonly since: Instant }>()
  const isStuck = (name: string, status: JsonObject): boolean => {
    const progress = JSON.stringify([status['state'], status['timeline'], status['xlog']])
    if (seen.get(name)?.progress !== progress) seen.set(name, { progress, since: clock.now() })
    const stillMs = elapsedMs(seen.get(name)?.since ?? clock.now(), clock.now())
    return status['state'] !== 'starting' && stillMs > PATIENCE_MS + 3 * settings.loopWaitMs
  }
  const copyIfNeeded = async (target: Target, status: JsonObject): Promise<void> => {
    const cannotRewind = parseProblems(status['problems']).some(({ code }) => code === 'cannot_rewind')
    if (copied.has(target.name) || !(isStuck(target.name, status) || cannotRewind)) return
    // Without `force` the agent refuses while its pg_rewind runs.
    const body = { from_leader: true, allow_slot_loss: true }
    const answer = await callMember(session, target, {
      method: 'POST',
      endpoint: 'reinitialize',
      body,
      limitMs: QUICK_MS,
    })
    if (isAnswer(answer, 200)) {
      copied.add(target.name)
      return terminal.write(`${target.name} cannot be rewound, and is reinitialized\n`)
    }
    const refusal = `${target.name}: ${answer.kind === 'answered' ? answerText(answer.body) : answer.reason}`
    if (!refusals.has(refusal) && !refusal.includes('already in progress')) log.warning(refusal)
    refusals.add(refusal)
  }
  return follow(session, replicas, {
    announcement: 'Waiting for the replicas: ',
    finished: (name) => `${name} follows the restored data`,
    // A replica that is stuck on the abandoned timeline is in archive recovery too.
    isDone: (_name, status) => isInService(status) && Number(status['timeline']) >= (leader?.data.timeline ?? 0),
    help: copyIfNeeded,
    limitMs: DAY_MS,
  })
}

/** @throws {CtlError} unless the cluster takes commits */
export async function awaitCommits(session: Session, cluster: string, group: number | null): Promise<void> {
  let obstacle: string | null = null
  const isOpen = await withProgress(session, 'Waiting until the cluster takes commits', COMMITS_LIMIT_MS, () =>
    poll(session, { everyMs: POLL_MS, limitMs: COMMITS_LIMIT_MS }, async () => {
      obstacle = await commitObstacle(session, (await readSnapshot(session, cluster, group)).groups[0])
      return obstacle === null
    }),
  )
  if (!isOpen) throw new CtlError(`${cluster} takes no commits: ${obstacle}. See matriarchctl status`)
}

async function commitObstacle(session: Session, group: Group): Promise<string | null> {
  const { view, settings } = group
  const member = leaderMember(view)
  if (!member) return 'it has no leader'
  const isStreaming = (name: string): boolean => memberNamed(view, name)?.data.replicationState === 'streaming'
  // The health check tolerates waiting commits for a while.
  if (isStrict(settings) && !view.sync.voters.some(isStreaming)) return 'no synchronous standby streams'
  const call = { method: 'GET', endpoint: 'primary?writable=true', body: null, limitMs: QUICK_MS } as const
  const answer = await callMember(session, { name: member.name, member }, call)
  if (isAnswer(answer, 200)) return null
  return answer.kind === 'answered' ? `${member.name} is not writable` : answer.reason
}
