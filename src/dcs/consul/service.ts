import { parseJson, printJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import type { Gateway } from '../../http/gateway.ts'
import { type Budget, type Clock, withBudget } from '../../ports/clock.ts'
import type { DcsTiming } from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import type { ServiceOptions } from './options.ts'

interface Deps {
  readonly gateway: Gateway
  readonly scope: string
  readonly name: string
  readonly clock: Clock
  readonly log: Log
  readonly timing: () => DcsTiming
  readonly options: () => ServiceOptions
  readonly closing: AbortSignal
}

type MemberKey = s.Output<typeof MemberKey>
const MemberKey = s.lazy(() => {
  const text = s.or(s.text, '')
  return s.object({ state: text, role: text, conn_url: text, api_url: text })
})

type ServiceRequest = ReturnType<typeof deregistration> | NonNullable<ReturnType<typeof registration>>

/** Means that it is unknown whether the service is registered, because a request that failed may have been applied all the same. */
const IN_DOUBT = 'in doubt'
const FINISH_LIMIT_MS = 2000
const LONGEST_NAME = 230
/** Consul removes a service whose check keeps failing, and its agent can lose one. So the service is looked up once in this many cycles. */
const CHECK_EVERY_LOOPS = 6
const ROLES = ['primary', 'replica', 'standby_leader']

/** Registers this member as an instance of its cluster's service in Consul, with a health check, so that clients find it by DNS. */
export class ConsulService {
  readonly #deps: Deps
  readonly #serviceName: string
  /** The last request that the Consul agent took, or `IN_DOUBT`; `null`: none was sent yet. */
  #accepted: string | null = null
  #checkedAt: Instant = LONG_AGO
  /** The latest request, which waits until the running one has ended. */
  #next: ServiceRequest | null = null
  #work: Promise<void> | null = null

  constructor(deps: Deps) {
    this.#deps = deps
    this.#serviceName = serviceName(deps.scope)
    if (this.#serviceName !== deps.scope && deps.options().register) {
      deps.log.warning(
        `The scope ${deps.scope} is no valid DNS label, so its Consul service is named ${this.#serviceName}`,
      )
    }
  }

  /**
   * Updates the registration beside the cycle. The next cycle repeats a request that has failed.
   * @param text the value of this member's key
   */
  update(text: string): void {
    const request = this.#requestFor(s.read(MemberKey, parseJson(text)))
    if (!request) {
      // Nothing is sent while the member is between roles or states, such as `starting`. Its health check fails meanwhile, so Consul may remove the
      // service. The next cycle therefore checks that the service is still registered.
      this.#checkedAt = LONG_AGO
      return
    }
    this.#next = request
    this.#work ??= this.#sendAll()
  }

  /** Waits for the running request, because the deregistration of an agent that shuts down has no later cycle to repeat it. */
  async finish(): Promise<void> {
    const { clock, closing } = this.#deps
    if (this.#work) await Promise.race([this.#work, clock.sleep(FINISH_LIMIT_MS, closing)])
  }

  async #sendAll(): Promise<void> {
    try {
      for (let request = this.#next; request; request = this.#next) {
        this.#next = null
        await this.#send(request)
      }
    } finally {
      this.#work = null
    }
  }

  async #send(request: ServiceRequest): Promise<void> {
    const { clock, timing, closing, gateway, log } = this.#deps
    const wanted = printJson(request)
    const isRegistration = 'body' in request
    const isCheckDue =
      isRegistration && elapsedMs(this.#checkedAt, clock.now()) >= CHECK_EVERY_LOOPS * timing().loopWaitMs
    if (closing.aborted || (wanted === this.#accepted && !isCheckDue)) return
    this.#checkedAt = clock.now()
    await withBudget(clock, timing().retryTimeoutMs, closing, async (budget) => {
      if (wanted === this.#accepted && !(await this.#isMissing(budget))) return
      this.#accepted = IN_DOUBT
      const answer = await gateway.call(request, budget, 'once')
      const status = answer.kind === 'answer' ? answer.status : null
      // A 404 to a deregistration means that the service is gone already.
      if (status === 200 || (status === 404 && !isRegistration)) this.#accepted = wanted
      else {
        const reason =
          answer.kind === 'answer' ? `status ${answer.status} ${answer.body.slice(0, 200).trim()}` : answer.reason
        const verb = isRegistration ? 'registered' : 'deregistered'
        log.warning(`The service ${this.#serviceName} could not be ${verb} in Consul: ${reason}`)
      }
    })
  }

  async #isMissing(budget: Budget): Promise<boolean> {
    const { gateway, scope, name, log } = this.#deps
    const path = `/v1/agent/service/${inPath(`${scope}/${name}`)}`
    const answer = await gateway.call({ method: 'GET', path }, budget, 'once')
    if (answer.kind !== 'answer' || answer.status !== 404) return false
    log.warning(`The service ${this.#serviceName} is no longer registered in Consul: registering it again`)
    return true
  }

  /** The request that fits the member key's content, or `null` if nothing is to be sent now. */
  #requestFor(member: MemberKey | null): ServiceRequest | null {
    const { scope, name, options, timing } = this.#deps
    const { register } = options()
    if (!member) return null
    const id = `${scope}/${name}`
    // A service that was never registered needs no deregistration.
    if (!register) return this.#accepted === null ? null : deregistration(id)
    if (member.state === 'stopped') return deregistration(id)
    if (member.state !== 'running' || !ROLES.includes(member.role)) return null
    return registration(id, this.#serviceName, member, options(), timing().ttlMs)
  }
}

/** Turns the scope into a name that is valid in DNS. */
export function serviceName(scope: string): string {
  return scope
    .toLowerCase()
    .replace(/[. _]/g, '-')
    .replace(/[^a-z0-9-]/gu, (char) => `u${(char.codePointAt(0) ?? 0).toString().padStart(4, '0')}`)
    .slice(0, LONGEST_NAME)
}

function inPath(id: string): string {
  return id.split('/').map(encodeURIComponent).join('/')
}

function deregistration(id: string) {
  const path = `/v1/agent/service/deregister/${inPath(id)}`
  return { method: 'PUT', path } as const
}

/** Builds the registration from the member key, or returns `null` if that lacks a valid URL of PostgreSQL or of the REST API. */
function registration(id: string, name: string, member: MemberKey, options: ServiceOptions, ttlMs: number) {
  if (!URL.canParse(member.conn_url) || !URL.canParse(member.api_url)) return null
  const server = new URL(member.conn_url)
  const role = member.role.replaceAll('_', '-')
  const body = {
    name,
    id,
    address: server.hostname.replace(/^\[|\]$/g, ''),
    port: Number(server.port || 5432),
    enabletagoverride: true,
    // `master` is kept beside `primary` for clients that look the primary up by that tag.
    tags: [...options.tags.toSorted(), role, ...(role === 'primary' ? ['master'] : [])],
    check: {
      http: new URL(`/${role}`, member.api_url).href,
      interval: options.checkInterval,
      // Consul removes the service of a lost member once its check has failed for this long.
      DeregisterCriticalServiceAfter: `${(ttlMs / 1000) * 5}s`,
      ...(options.checkServerName === null ? {} : { TLSServerName: options.checkServerName }),
    },
  }
  return { method: 'PUT', path: '/v1/agent/service/register', body: printJson(body) } as const
}
