import { doctorFinding } from '../cluster/problems/doctor.ts'
import type { LatentFault } from '../ports/checkup.ts'

interface Protections {
  /** Whether the agent gets a CPU before PostgreSQL, or `null` if that is unknown. */
  readonly outranksServer: boolean | null
  /** Why the agent's code is not locked in memory, or `null` if it is. */
  readonly lockRefusal: string | null
}

/**
 * Lists what could delay the agent's heartbeats on a busy host. These are only notes, because a member works without them, and an unprivileged
 * container cannot lock its code.
 */
export function missingProtections({ outranksServer, lockRefusal }: Protections): readonly LatentFault[] {
  const found: LatentFault[] = []
  if (outranksServer === false) found.push(doctorFinding('agent_priority', null))
  if (lockRefusal !== null) found.push(doctorFinding('agent_pageable', { error: lockRefusal }))
  return found
}
