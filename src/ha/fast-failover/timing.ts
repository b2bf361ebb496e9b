export interface PeerTiming {
  /** Between two heartbeats; also the longest round trip that a voter may have. */
  readonly heartbeatMs: number
  /** Without any acknowledgement for so long the primary disarms. */
  readonly silenceMs: number
  /** The primary's lease from sending a heartbeat. The rest of the timeout is the guard's time to act, and covers clock drift. */
  readonly leaseMs: number
}

export function peerTiming(timeoutMs: number): PeerTiming {
  const heartbeatMs = Math.round(timeoutMs / 6)
  return { heartbeatMs, silenceMs: timeoutMs / 2, leaseMs: timeoutMs - heartbeatMs }
}

/** A DCS request that was lost in a leader election is answered only after seconds: another one is sent beside it after so long. */
export const DCS_REPEAT_MS = 500

/**
 * The one assumption about a restore of the DCS from a snapshot: from stopping it to its first answer takes longer than this
 * and the timeout together.
 */
export const RESTORE_MS = 5000

/** An agent that expects to be replaced neither arms nor votes for so long. */
export const REPLACEMENT_MS = 30_000
