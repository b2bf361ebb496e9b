import { isVersionBelow } from '../../cluster/member.ts'
import { memberAddress } from '../../cluster/member-rows.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { leaderMember } from '../../cluster/view.ts'
import { withBudget } from '../../ports/clock.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { isReceiving, observation } from '../local-server.ts'
import { serverAt } from '../upstream.ts'
import { insideCycleMs } from '../waiting.ts'
import type { Cycle } from '../world.ts'
import { FORMER_LEADER_MS } from './ask-members.ts'
import type { SignOfPrimary, UnattendedServer } from './facts.ts'
import { noteSuspect } from './free-lock.ts'

/** How long a server that was left in pause may take to say what it is: its silence counts, so it is not cut short. */
const LEFT_IN_PAUSE_MS = 3000

export interface Suspect {
  readonly name: string
  readonly sign: SignOfPrimary
  readonly server: Upstream
  /** It has said or shown so since nobody has the lock. */
  readonly isPrimary: boolean
  /** When it last answered, or was first asked. */
  readonly heardAt: Instant
  readonly since: Instant
}

/**
 * A primary may have lost its agent, and with it its key, and go on taking writes: no guard stops it. Only the server itself can say
 * that it is there.
 * @returns `null`: nothing suggests that there is one
 */
export async function unattendedServer(
  c: Pick<Cycle, 'name' | 'settings' | 'memory' | 'clock' | 'signal' | 'postgres' | 'recovery' | 'sql'>,
): Promise<UnattendedServer | null> {
  // Remembered: a member that stands back stops streaming, and with that the sign is gone.
  const seen = await observation(c)
  const suspect = c.memory.freeLock.suspect ?? findSuspect(c, seen)
  if (!suspect) return null
  const { name, sign, server } = suspect
  const limitMs = sign === 'left-in-pause' ? insideCycleMs(c, LEFT_IN_PAUSE_MS) : FORMER_LEADER_MS
  const role = await withBudget(c.clock, limitMs, c.signal, (budget) => c.recovery.roleOf(server, budget.signal))
  const now = c.clock.now()
  // A server that has no connection left for the question still sends its WAL. Where no guard will stop it, that is its answer.
  const sendsWal =
    role === 'unknown' && sign !== 'lease-may-run' && !c.settings.standbyCluster && isReceiving(c.memory, seen)
  const heardAt = role === 'unknown' && !sendsWal ? suspect.heardAt : now
  const isPrimary = suspect.isPrimary || role === 'primary' || sendsWal
  noteSuspect(c.memory, role === 'primary' || role === 'unknown' ? { ...suspect, isPrimary, heardAt } : null)
  const isSlow = role === 'unknown' && (suspect.isPrimary || isReceiving(c.memory, seen))
  return { name, sign, role, isSlow, silentMs: elapsedMs(heardAt, now), suspectedMs: elapsedMs(suspect.since, now) }
}

function findSuspect(
  { memory, settings, clock, name: self }: Pick<Cycle, 'name' | 'settings' | 'memory' | 'clock'>,
  seen: Observation | null,
): Suspect | null {
  const { lockedView } = memory.store
  const member = lockedView && leaderMember(lockedView)
  const now = clock.now()
  const unheard = { isPrimary: false, heardAt: now, since: now }
  if (member?.name === self) return null
  if (member && memberAddress(member).host !== null) {
    const { name, data } = member
    const server: Upstream = { kind: 'member', member }
    if (data.paused) return { name, sign: 'left-in-pause', server, ...unheard }
    const hasGuard = !isVersionBelow(data.agentVersion, FIRST_WITH_GUARD)
    return { name, sign: hasGuard ? 'lease-may-run' : 'no-lease-guard', server, ...unheard }
  }
  const receiver = seen?.walReceiver
  // The leader of a standby cluster streams from a primary that is not of this cluster.
  if (settings.standbyCluster || receiver?.status !== 'streaming' || !receiver.sender) return null
  const name = `${receiver.sender.host}:${receiver.sender.port}`
  return { name, sign: 'sends-wal', server: serverAt(name, receiver.sender), ...unheard }
}

const FIRST_WITH_GUARD = [5]
