import type { Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import { openNotifySocket, type SendNotification } from './notify-socket.ts'

/**
 * The agent reports READY after this time at the latest. Until then, an agent that refuses to start makes `systemctl start` fail. An agent that waits
 * for the DCS must report READY anyway: systemd would end it at TimeoutStartSec (30 s in Patroni's unit), and with Restart=no it would stay down.
 */
const START_GRACE_MS = 10_000

/** Reports the agent's state to systemd, for units of Type=notify and Type=notify-reload. */
export class ServiceState {
  readonly #send: Promise<SendNotification> | null
  readonly #clock: Clock
  readonly #log: Log
  readonly #starting = new AbortController()
  /** Messages are chained, because their order matters. */
  #last: Promise<void> = Promise.resolve()
  /** READY was reported after the grace time, and the agent is still starting. */
  #isReadyReportedEarly = false

  /** `send` is `null` if systemd has not set NOTIFY_SOCKET. */
  constructor(send: Promise<SendNotification> | null, clock: Clock, log: Log) {
    this.#send = send
    this.#clock = clock
    this.#log = log
  }

  /** Reports READY after `START_GRACE_MS`, unless the start has ended by then. It never rejects. */
  async reportReadyAfterGrace(): Promise<void> {
    if (!this.#send) return
    const { signal } = this.#starting
    await this.#clock.sleep(START_GRACE_MS, signal)
    if (signal.aborted) return
    this.#isReadyReportedEarly = true
    this.#notify('READY=1', 'STATUS=Still starting, usually waiting for the DCS: see the log')
  }

  reportReady(): void {
    this.#endStart()
    this.#notify('READY=1', 'STATUS=')
  }

  /** Confirms a reload at once while the agent is still starting, because `systemctl reload` would wait. The first cycle performs the reload. */
  reloadAsked(): void {
    if (!this.#isReadyReportedEarly) return
    this.reportReloading()
    this.reportReloaded()
  }

  /** systemd ignores RELOADING=1 unless MONOTONIC_USEC is later than the time at which it sent the reload signal. `hrtime` reads CLOCK_MONOTONIC. */
  reportReloading(): void {
    this.#notify('RELOADING=1', `MONOTONIC_USEC=${process.hrtime.bigint() / 1000n}`)
  }

  reportReloaded(): void {
    this.#notify('READY=1')
  }

  reportStopping(): void {
    this.#endStart()
    this.#notify('STOPPING=1')
  }

  #endStart(): void {
    this.#starting.abort()
    this.#isReadyReportedEarly = false
  }

  #notify(...assignments: readonly string[]): void {
    const opening = this.#send
    if (!opening) return
    this.#last = this.#last
      .then(async () => (await opening)(assignments))
      .catch((error: Error) => this.#log.warning(`Cannot send ${assignments[0]} to systemd: ${error.message}`))
  }
}

/**
 * Takes NOTIFY_SOCKET out of the environment. A temporary PostgreSQL server, such as that of a restore test, would
 * otherwise send STOPPING=1 when it ends, and systemd would stop the agent.
 */
export function serviceState(environment: NodeJS.ProcessEnv, clock: Clock, log: Log): ServiceState {
  const address = environment['NOTIFY_SOCKET']
  delete environment['NOTIFY_SOCKET']
  return new ServiceState(address ? openNotifySocket(address, log) : null, clock, log)
}
