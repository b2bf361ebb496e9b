import type { JsonObject } from '../../cluster/text/json.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { Budget } from '../../ports/clock.ts'
import { withBudget } from '../../ports/clock.ts'
import type { Command } from '../kv/command.ts'
import type { KeyAccess, ReadOutcome, SubmitOutcome } from '../node/access.ts'
import type { NodeDeps } from '../node/options.ts'
import { type HostRequest, parseReadAnswer, parseSubmitAnswer, printRequest, type Request } from '../node/requests.ts'
import { stretchPassword } from '../transport/keys.ts'
import { Mesh, type NoAnswer } from '../transport/mesh.ts'
import type { TlsFiles } from '../transport/tls-files.ts'
import type { RaftCredentials } from '../transport/trust.ts'

export interface ClientOptions {
  /** The addresses of members, any one of which is enough. */
  readonly addresses: readonly string[]
  readonly password: string | null
  /** Without this, connections do not use TLS. */
  readonly tls?: TlsFiles | null
}

export type AskOutcome =
  | { readonly kind: 'answer'; readonly body: JsonObject }
  | ({ readonly kind: 'nobody' } & NoAnswer)

const ATTEMPT_MS = 2500
const RETRY_PAUSE_MS = 100

/** Reads and writes a group's keys from outside the group. It tries the members in turn, and stays with the one that answers. */
export class RaftClient implements KeyAccess {
  readonly #addresses: readonly string[]
  readonly #deps: NodeDeps
  readonly #mesh: Mesh
  /** The index of the address that is tried first. */
  #preferred = 0

  private constructor(options: ClientOptions, deps: NodeDeps, credentials: RaftCredentials) {
    this.#addresses = options.addresses
    this.#deps = deps
    this.#mesh = new Mesh({
      self: { kind: 'client' },
      ...credentials,
      clock: deps.clock,
      log: deps.log,
      onMessage: () => {},
      onRequest: (_body, answer) => answer({ failed: 'a client answers nothing' }),
      onLost: () => {},
    })
  }

  static async create(options: ClientOptions, deps: NodeDeps): Promise<RaftClient> {
    const secret = options.password === null ? null : await stretchPassword(options.password)
    return new RaftClient(options, deps, { secret, tls: options.tls ?? null })
  }

  submit(command: Command, budget: Budget): Promise<SubmitOutcome> {
    return this.#askUntilKnown({ do: 'submit', command, hops: 1 }, parseSubmitAnswer, budget)
  }

  read(prefix: string, budget: Budget): Promise<ReadOutcome> {
    return this.#askUntilKnown({ do: 'read', prefix }, parseReadAnswer, budget)
  }

  /** Tries the members in turn until one gives a result or the budget ends. */
  async #askUntilKnown<T extends SubmitOutcome | ReadOutcome>(
    request: Request,
    parse: (body: JsonObject) => T,
    budget: Budget,
  ): Promise<T | { readonly kind: 'unknown'; readonly reason: string }> {
    let reason = 'no time left'
    while (this.#mayTry(budget)) {
      const asked = await this.ask(request, budget)
      if (asked.kind === 'answer') {
        const outcome = parse(asked.body)
        if (outcome.kind !== 'unknown') return outcome
        reason = outcome.reason
      } else reason = asked.reason
      this.#preferNextMember()
      await this.#deps.clock.sleep(RETRY_PAUSE_MS, budget.signal)
    }
    return { kind: 'unknown', reason: `raft: ${reason}` }
  }

  /** Asks one member after the other until one answers. */
  async ask(request: Request, budget: Budget): Promise<AskOutcome> {
    const reasons = new Set<string>()
    for (let i = 0; i < this.#addresses.length && this.#mayTry(budget); i += 1) {
      const address = this.#addresses[this.#preferred % this.#addresses.length] ?? ''
      const outcome = await this.askAt(address, request, budget)
      if (outcome.kind === 'answer') return outcome
      reasons.add(outcome.reason)
      this.#preferNextMember()
    }
    return { kind: 'nobody', reason: [...reasons].join('; ') || 'no time left' }
  }

  /** Asks the member at `address` once, for at most `ATTEMPT_MS`. The outcome `nobody` means that no answer came. */
  async askAt(address: string, request: Request | HostRequest, budget: Budget): Promise<AskOutcome> {
    const { clock } = this.#deps
    const limitMs = Math.min(ATTEMPT_MS, elapsedMs(clock.now(), budget.deadline))
    const outcome = await withBudget(clock, limitMs, budget.signal, (limited) =>
      this.#mesh.call(address, printRequest(request), limited),
    )
    return outcome.kind === 'answer' ? outcome : { ...outcome, kind: 'nobody' }
  }

  close(): Promise<void> {
    return this.#mesh.close()
  }

  #preferNextMember(): void {
    this.#preferred = (this.#preferred + 1) % Math.max(1, this.#addresses.length)
  }

  #mayTry(budget: Budget): boolean {
    return !budget.signal.aborted && this.#deps.clock.now() < budget.deadline
  }
}
