import type { Clock } from '../../ports/clock.ts'
import type { MemberStatus, ReadingControl } from '../../ports/control.ts'
import type { Log } from '../../ports/log.ts'
import { needsCredentials } from '../access/guard.ts'
import type { Call, Caller } from '../call.ts'
import type { Dashboard } from '../dashboard/survey.ts'
import type { Observations } from '../monitoring/observations.ts'
import type { StatusText } from '../monitoring/status-text.ts'
import type { Service } from './service.ts'

/** The part of Node's `ServerResponse` that shows whether the client is gone. */
export interface ClientConnection {
  readonly destroyed: boolean
  once(event: 'close', listener: () => void): unknown
}

/**
 * The context that a REST handler gets with one request: the member's status and the server's shared services. The signal that aborts when the client
 * disconnects is created on first use, because most handlers never read it.
 */
export class LiveCall<Control extends ReadingControl> implements Call<Control> {
  readonly caller: Caller
  #status: MemberStatus | null
  readonly #service: Service<Control>
  readonly #connection: ClientConnection
  #abort: AbortController | null = null

  /** @param status the member's status; with `null`, the agent is asked for it when a handler first reads it */
  constructor(service: Service<Control>, status: MemberStatus | null, connection: ClientConnection, caller: Caller) {
    this.caller = caller
    this.#status = status
    this.#service = service
    this.#connection = connection
  }

  get status(): MemberStatus {
    this.#status ??= this.#service.control.status()
    return this.#status
  }

  get control(): Control {
    return this.#service.control
  }

  get clock(): Clock {
    return this.#service.clock
  }

  get log(): Log {
    return this.#service.log
  }

  get observations(): Observations {
    return this.#service.observations
  }

  get statusText(): StatusText {
    return this.#service.statusText
  }

  get dashboard(): Dashboard {
    return this.#service.dashboard
  }

  get access(): Call['access'] {
    return needsCredentials(this.#service.config) ? 'guarded' : 'open'
  }

  get page(): () => Promise<Buffer | null> {
    return this.#service.page
  }

  get openApi(): () => Promise<Buffer | null> {
    return this.#service.openApi
  }

  /** Aborts when the client disconnects, or when the REST server stops. */
  get signal(): AbortSignal {
    if (!this.#abort) {
      const abort = new AbortController()
      const { requestAborts } = this.#service
      const end = (): void => {
        requestAborts.delete(abort)
        abort.abort(new Error('the client is gone'))
      }
      requestAborts.add(abort)
      if (this.#connection.destroyed) end()
      else this.#connection.once('close', end)
      this.#abort = abort
    }
    return this.#abort.signal
  }
}
