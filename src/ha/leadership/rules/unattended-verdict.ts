/**
 * A primary can outlive its agent and its leader key, and a promotion beside it would make two writers. Such a server may be too busy to say what it
 * is, or refuse the login of the check. So a standby in an election also uses weaker signs to judge whether that server (the suspect) is alive: any
 * reply to a new connection, and WAL that still arrives from it.
 *
 * Invariant: a server that has once shown that it is a primary counts as one until it answers that it is a standby, or refuses the connection.
 * Silence never clears it. How long the election then waits is up to the rules in race-rules.ts.
 */
import { elapsedMs, type Instant } from '../../../cluster/time.ts'
import type { ProbedRole } from '../../../ports/postgres-recovery.ts'
import type { Suspect } from '../../state/free-lock.ts'
import type { UnattendedServer } from '../facts/facts.ts'

/** What one cycle has found out about the suspected primary. */
export interface Evidence {
  readonly suspect: Suspect
  /** An earlier cycle of this election has already suspected this server. */
  readonly wasSuspected: boolean
  /** What the server itself has answered. */
  readonly role: ProbedRole
  /**
   * The weaker signs are ignored, because the suspect has reported its role, its agent says that it is stopped, or this is a standby cluster. A
   * stopped server still replies while it waits for its archiver.
   */
  readonly ignoresWeakSigns: boolean
  /** The suspect has replied to a new connection while this standby streams from it. */
  readonly hasReplied: boolean
  /** This standby has received WAL since its last cycle. */
  readonly isReceiving: boolean
  /** Any WAL that this standby receives comes from that server. */
  readonly isSender: boolean
  readonly now: Instant
}

/** The suspect does not tell its role, but this standby has received WAL from it since the last cycle, and weak signs count. */
const hasSentWal = (e: Evidence): boolean => e.role === 'unknown' && !e.ignoresWeakSigns && e.isSender && e.isReceiving

/** A server may take writes unless it has answered as a standby, or nothing listens at its address. */
export const mayWrite = (role: ProbedRole): boolean => role !== 'standby' && role !== 'not-running'

/** @returns the fact for the election, and what the next cycle has to remember; `suspect` is `null` once the server is known to take no writes */
export function judgeUnattended(evidence: Evidence): {
  readonly server: UnattendedServer
  readonly suspect: Suspect | null
} {
  const { suspect, now } = evidence
  const { name, sign, since, leaseUntil } = suspect
  // A primary cannot become a standby without ending its streams. So while one lasts, any reply to a new connection is that of a primary.
  const role =
    evidence.role === 'unknown' && !evidence.ignoresWeakSigns && evidence.hasReplied ? 'primary' : evidence.role
  // WAL that arrived before this election may predate the fencing by a lease guard. For a suspect that has one, it counts from the second cycle on.
  const provesPrimary =
    role === 'primary' || (hasSentWal(evidence) && (evidence.wasSuspected || sign !== 'lease-may-run'))
  const heardAt = role !== 'unknown' || provesPrimary ? now : suspect.heardAt
  const isPrimary = suspect.isPrimary || provesPrimary
  return {
    server: {
      name,
      sign,
      role,
      // The server does not tell its role now, but it was a primary before, or WAL still arrives.
      isSlow: role === 'unknown' && (isPrimary || evidence.isReceiving),
      silentMs: elapsedMs(heardAt, now),
      suspectedMs: elapsedMs(since, now),
      hasLeaseLeft: leaseUntil !== undefined && now < leaseUntil,
    },
    suspect: mayWrite(role) ? { ...suspect, isPrimary, hasSentWal: hasSentWal(evidence), heardAt } : null,
  }
}
