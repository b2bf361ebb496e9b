import { type ChildProcess, spawn } from 'node:child_process'
import { readdir, readFile } from 'node:fs/promises'
import type { Clock } from '../../ports/clock.ts'

/**
 * The script sleeps for `$1` seconds, and then resumes the PgBouncer with the process ID `$2` by signals: SIGHUP is RELOAD, which undoes the settings
 * that the router made for its PAUSE, and SIGUSR2 is RESUME. It checks the process name first, because after a restart of the pooler its PID may
 * belong to another process.
 */
const SCRIPT =
  'sleep "$1"; [ "$(cat "/proc/$2/comm" 2>/dev/null)" = pgbouncer ] && kill -HUP "$2" && sleep 0.1 && kill -USR2 "$2"'
const SCRIPT_NAME = 'matriarch-let-go'
/**
 * The script waits this long before it resumes the pooler. That gives systemd time to start the next router, which knows better where clients
 * should go.
 */
const RESUME_AFTER_S = 10
const RENEW_MS = 3000

/**
 * A dead man's switch for a paused PgBouncer, whose clients would go on waiting if the router died. A detached shell script resumes the pooler after
 * some seconds, and a working router keeps replacing that script before its time is up.
 */
export class DeadManSwitch {
  readonly #socket: string
  readonly #clock: Clock
  #child: ChildProcess | null = null
  /** Aborting this ends the renewals of the script. */
  #armed = new AbortController()
  /**
   * Whether this router has already looked for a resume script that a killed router has left running. Such a script would end a later PAUSE too
   * early.
   */
  #hasSearched = false

  /** @param socket the pooler's socket, by which the next router finds the script's process */
  constructor(socket: string, clock: Clock) {
    this.#socket = socket
    this.#clock = clock
  }

  /**
   * Keeps postponing the resume until `disarm`.
   * @param pid the pooler's process ID
   */
  arm(pid: number): void {
    this.#armed.abort()
    this.#armed = new AbortController()
    this.#renew(pid)
    void this.#keepRenewing(pid, this.#armed.signal)
  }

  /** Stops postponing the resume, so that the signals release the clients if the console does not accept RESUME. */
  stopPostponing(): void {
    this.#armed.abort()
  }

  /** Cancels the script, once the clients have been released. */
  disarm(): void {
    this.#armed.abort()
    const previousScript = this.#child
    this.#child = null
    this.#killScript(previousScript)
  }

  async #keepRenewing(pid: number, signal: AbortSignal): Promise<void> {
    for (;;) {
      await this.#clock.sleep(RENEW_MS, signal)
      if (signal.aborted) return
      this.#renew(pid)
    }
  }

  /** Starts a new script before it kills the previous one, so that one of them is always waiting. */
  #renew(pid: number): void {
    const previousScript = this.#child
    const args = ['-c', SCRIPT, SCRIPT_NAME, String(RESUME_AFTER_S), String(pid), this.#socket]
    this.#child = spawn('/bin/sh', args, { detached: true, stdio: 'ignore' })
    this.#child.once('error', () => undefined)
    this.#child.unref()
    this.#killScript(previousScript)
  }

  #killScript(previousScript: ChildProcess | null): void {
    killProcessGroup(previousScript?.pid)
    if (this.#hasSearched) return
    this.#hasSearched = true
    void this.#killOrphanedScripts()
  }

  async #killOrphanedScripts(): Promise<void> {
    for (const entry of await readdir('/proc').catch(() => [])) {
      if (!/^\d+$/.test(entry)) continue
      // A process may exit while the list is read.
      const words = (await readFile(`/proc/${entry}/cmdline`, 'utf8').catch(() => '')).split('\0')
      // The command line is that of `#renew`: `/bin/sh -c SCRIPT SCRIPT_NAME SECONDS PID SOCKET`.
      const isResumeScript = words[3] === SCRIPT_NAME && words[6] === this.#socket
      if (isResumeScript && Number(entry) !== this.#child?.pid) killProcessGroup(Number(entry))
    }
  }
}

function killProcessGroup(pid: number | undefined): void {
  if (pid === undefined) return
  try {
    process.kill(-pid, 'SIGKILL')
  } catch {
    // The process has already exited.
  }
}
