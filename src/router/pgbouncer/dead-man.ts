import { type ChildProcess, spawn } from 'node:child_process'
import { readdir, readFile } from 'node:fs/promises'
import type { Clock } from '../../ports/clock.ts'

/**
 * SIGHUP is RELOAD: it takes back what was set for the wait. SIGUSR2 is RESUME. The name is looked at: after a restart of the
 * pooler its number may belong to another process.
 */
const SCRIPT =
  'sleep "$1"; [ "$(cat "/proc/$2/comm" 2>/dev/null)" = pgbouncer ] && kill -HUP "$2" && sleep 0.1 && kill -USR2 "$2"'
const NAME = 'matriarch-let-go'
/** Enough for systemd to start the next router, which knows better where clients go. */
const LEFT_S = 10
const RENEW_MS = 3000

/** Lets clients go some seconds after this program was killed or has stopped working. */
export class DeadMan {
  readonly #socket: string
  readonly #clock: Clock
  #child: ChildProcess | null = null
  #armed = new AbortController()
  /** A router that was killed while clients waited has left its process behind: it would end a later wait too early. */
  #isAlone = false

  /** @param socket of the pooler: by it the next router finds the process */
  constructor(socket: string, clock: Clock) {
    this.#socket = socket
    this.#clock = clock
  }

  /** Until `disarm`. @param pid of the pooler */
  arm(pid: number): void {
    this.#armed.abort()
    this.#armed = new AbortController()
    this.#renew(pid)
    void this.#goOn(pid, this.#armed.signal)
  }

  /** Clients should go on now: where the console does not take that order, the signals do it. */
  runOut(): void {
    this.#armed.abort()
  }

  /** Clients have been let go. */
  disarm(): void {
    this.#armed.abort()
    const before = this.#child
    this.#child = null
    this.#end(before)
  }

  async #goOn(pid: number, signal: AbortSignal): Promise<void> {
    for (;;) {
      await this.#clock.sleep(RENEW_MS, signal)
      if (signal.aborted) return
      this.#renew(pid)
    }
  }

  #renew(pid: number): void {
    const before = this.#child
    const args = ['-c', SCRIPT, NAME, String(LEFT_S), String(pid), this.#socket]
    this.#child = spawn('/bin/sh', args, { detached: true, stdio: 'ignore' })
    this.#child.once('error', () => undefined)
    this.#child.unref()
    this.#end(before)
  }

  #end(before: ChildProcess | null): void {
    endGroup(before?.pid)
    if (this.#isAlone) return
    this.#isAlone = true
    void this.#endThoseLeftBehind()
  }

  async #endThoseLeftBehind(): Promise<void> {
    for (const entry of await readdir('/proc').catch(() => [])) {
      if (!/^\d+$/.test(entry)) continue
      // Processes end while they are looked at.
      const words = (await readFile(`/proc/${entry}/cmdline`, 'utf8').catch(() => '')).split('\0')
      const isOne = words[3] === NAME && words[6] === this.#socket
      if (isOne && Number(entry) !== this.#child?.pid) endGroup(Number(entry))
    }
  }
}

function endGroup(pid: number | undefined): void {
  if (pid === undefined) return
  try {
    process.kill(-pid, 'SIGKILL')
  } catch {
    // It has done its work.
  }
}
