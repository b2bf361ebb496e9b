import { spawnSync } from 'node:child_process'

const ANSWER_MS = 2000
/** The least time between two runs of the guard program that ask for its clock. */
const PAUSE_MS = 1000
/** This allows for the rounding of `Date.now`. */
const ROUNDING_MS = 2

const monotonicMs = (): number => Number(process.hrtime.bigint()) / 1e6

/** The least and the most that the wall clock can be ahead of the monotonic one. */
interface WallOffset {
  readonly least: number
  readonly most: number
}

function readWallOffset(): WallOffset {
  const [before, wall, after] = [monotonicMs(), Date.now(), monotonicMs()]
  return { least: wall - after - ROUNDING_MS, most: wall - before + ROUNDING_MS }
}

/**
 * The lease guard is a separate program that kills the primary at a deadline which the agent writes. This is the clock of those deadlines:
 * CLOCK_BOOTTIME. Node.js cannot read it, and /proc/uptime is another clock in an LXC container. So the guard program is asked how far CLOCK_BOOTTIME
 * is ahead of CLOCK_MONOTONIC.
 *
 * That offset grows only when the host sleeps. A sleep also moves the wall clock against the monotonic one, and then the program is asked again.
 * Invariant: once the program has answered, `now` is never ahead of the guard's clock, so no deadline is late.
 */
export class GuardClock {
  readonly #program: string
  /** `bootAheadMs` is CLOCK_BOOTTIME minus CLOCK_MONOTONIC. */
  #measured: { readonly bootAheadMs: number; readonly wallOffset: WallOffset } | null = null
  #failure: string | null = null
  #askedAt = -Infinity

  constructor(program: string) {
    this.#program = program
  }

  /** Milliseconds since boot, sleep included. */
  now(): number {
    this.#refresh()
    return monotonicMs() + (this.#measured?.bootAheadMs ?? 0)
  }

  /** Why the guard program has never reported its clock, in which case no deadline may be written; `null` once it has. */
  problem(): string | null {
    this.#refresh()
    return this.#measured ? null : this.#failure
  }

  #refresh(): void {
    const wallOffset = readWallOffset()
    const earlier = this.#measured?.wallOffset
    // The old and the new range of the wall clock's offset overlap, so the host has not slept.
    if (earlier && wallOffset.least <= earlier.most && wallOffset.most >= earlier.least) return
    const before = monotonicMs()
    if (before - this.#askedAt < PAUSE_MS) return
    const { error, signal, status, stdout } = spawnSync(this.#program, ['--clock'], {
      encoding: 'latin1',
      env: {},
      cwd: '/',
      timeout: ANSWER_MS,
      killSignal: 'SIGKILL',
    })
    const after = monotonicMs()
    this.#askedAt = after
    const answer = error ? null : /^(\d+) (\d+)\n$/.exec(stdout)
    if (!answer) {
      this.#failure = `${this.#program} cannot run on this host: ${error?.message ?? `it exited with ${signal ?? status}`}`
      return
    }
    const [boot, monotonic] = [Number(answer[1]) / 1000, Number(answer[2]) / 1000]
    // The program prints both of its clocks. A preloaded library may give this process another monotonic clock than the program's, which shows as a
    // reading outside the time of the call. Then this process's own time at the end of the call is used, which can only make deadlines earlier.
    const readAt = monotonic >= before && monotonic <= after ? monotonic : after
    this.#measured = { bootAheadMs: boot - readAt, wallOffset }
  }
}
