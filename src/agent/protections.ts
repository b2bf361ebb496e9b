import { doctorFinding } from '../cluster/problems/doctor.ts'
import type { LatentFault } from '../ports/checkup.ts'

interface Protections {
  /** Whether the agent gets a CPU before PostgreSQL, or `null` if that is unknown. */
  readonly outranksServer: boolean | null
  /** It is `null` if the agent's code is locked in memory. */
  readonly whyCodeIsPageable: string | null
}

/**
 * Lists what could delay the agent's heartbeats on a busy host. These are only notes, because a member works without them, and an unprivileged
 * container cannot lock its code.
 */
export function missingProtections({ outranksServer, whyCodeIsPageable }: Protections): readonly LatentFault[] {
  const found: LatentFault[] = []
  if (outranksServer === false) found.push(doctorFinding('agent_priority', null))
  if (whyCodeIsPageable !== null) found.push(doctorFinding('agent_pageable', { error: whyCodeIsPageable }))
  return found
}
