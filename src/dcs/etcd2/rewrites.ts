import { type Version, version } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Request } from '../../http/gateway.ts'
import type { Budget } from '../../ports/clock.ts'
import { isNewer } from '../tree/revision.ts'
import type { Write } from '../tree/tree.ts'
import { pathOf, readVerdict, writeRequest } from './keys.ts'
import type { Parts } from './parts.ts'

/** This key exists only once fast failover was armed. */
const WITNESS = 'rewritten'

/**
 * Tells rewrites of the leader key from its renewals (`Write.strictVersion`). Both change its index, and its value has to stay
 * the leader's name. So a second key changes just *before* each rewrite, and a revocation reads that key *after* the leader key.
 */
export class Rewrites {
  readonly #parts: Pick<Parts, 'gateway' | 'prefix'>
  /** Until this is set, the witness may be that of an earlier agent, and a renewal by this agent has to prevent that revocation. */
  #isWitnessOurs = false

  constructor(parts: Pick<Parts, 'gateway' | 'prefix'>) {
    this.#parts = parts
  }

  /** Call this before the existing leader key is written. @returns why it must not be written; `null`: it may */
  async announce({ strictVersion, effort }: Write, budget: Budget): Promise<string | null> {
    if (this.#isWitnessOurs && !strictVersion) return null
    const { gateway, prefix } = this.#parts
    const answer = await gateway.call(
      writeRequest(prefix + WITNESS, strictVersion ? '1' : null, [], null),
      budget,
      effort,
    )
    if (answer.kind === 'unreachable') return answer.reason
    const verdict = readVerdict(answer)
    if ('reason' in verdict) return verdict.reason
    this.#isWitnessOurs = true
    return null
  }

  /** A new leader key has a creation index above every version that was announced before. */
  noteCreated(): void {
    this.#isWitnessOurs = true
  }

  /** @returns the present version of the leader key if only renewals lie between the two; else the given one */
  async afterRenewals(announced: Version, budget: Budget): Promise<Version> {
    const leader = await this.#read(KEYS.leader, budget)
    const [created, modified] = [indexOf(leader, 'createdIndex'), indexOf(leader, 'modifiedIndex')]
    if (created === null || modified === null || isNewer(created, announced) || !isNewer(modified, announced))
      return announced
    const rewritten = indexOf(await this.#read(WITNESS, budget), 'modifiedIndex')
    return rewritten !== null && isNewer(announced, rewritten) ? version(modified) : announced
  }

  async #read(key: string, budget: Budget): Promise<JsonObject | null> {
    const { gateway, prefix } = this.#parts
    const request: Request = { method: 'GET', path: pathOf(prefix + key), query: { quorum: 'true' } }
    const answer = await gateway.call(request, budget, 'persist')
    const verdict = answer.kind === 'unreachable' ? null : readVerdict(answer)
    return verdict?.kind === 'node' ? verdict.node : null
  }
}

function indexOf(node: JsonObject | null, name: 'createdIndex' | 'modifiedIndex'): string | null {
  const index = node?.[name]
  return typeof index === 'number' ? String(index) : null
}
