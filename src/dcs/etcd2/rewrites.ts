import { type Version, version } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import type { Request } from '../../http/gateway.ts'
import type { Budget } from '../../ports/clock.ts'
import { isNewer } from '../tree/revision.ts'
import type { Write } from '../tree/tree.ts'
import { type EtcdNode, pathOf, readVerdict, writeRequest } from './keys.ts'
import type { Parts } from './parts.ts'

/** The key that changes before each rewrite of the leader key. It exists only once fast failover was armed. */
const MARKER_KEY = 'rewritten'

/**
 * Tells the leader's rewrites of the leader key from its ordinary renewals.
 *
 * In fast failover the leader announces a version of its key, and replicas may delete the key only while it has that version. The leader withdraws
 * that permission by rewriting the key (`Write.strictVersion`). In API version 2 a renewal changes the version too, and the value cannot show the
 * difference, because it has to stay the leader's name. So the leader changes a second key, `rewritten`, just *before* each rewrite. A replica that
 * revokes the lock reads `rewritten` *after* the leader key, and so cannot miss a rewrite.
 */
export class Rewrites {
  readonly #parts: Pick<Parts, 'gateway' | 'prefix'>
  /**
   * Until this is set, the key `rewritten` may come from an earlier agent of this member. A renewal then deletes that key, so that replicas
   * cannot revoke the lock by the version that the earlier agent announced.
   */
  #isMarkerOurs = false

  constructor(parts: Pick<Parts, 'gateway' | 'prefix'>) {
    this.#parts = parts
  }

  /** Call this before the existing leader key is written. @returns why the leader key must not be written, or `null` if it may be */
  async announce({ strictVersion, effort }: Write, budget: Budget): Promise<string | null> {
    // Before a rewrite (`strictVersion`) the key `rewritten` is written. Before this agent's first renewal it is deleted, and later renewals leave it
    // alone.
    if (this.#isMarkerOurs && !strictVersion) return null
    const { gateway, prefix } = this.#parts
    const answer = await gateway.call(
      writeRequest(prefix + MARKER_KEY, strictVersion ? '1' : null, [], null),
      budget,
      effort,
    )
    if (answer.kind === 'unreachable') return answer.reason
    const verdict = readVerdict(answer)
    if ('reason' in verdict) return verdict.reason
    this.#isMarkerOurs = true
    return null
  }

  /**
   * Notes that this agent has created the leader key. The new key's creation index is above every version that an earlier leader announced, so no
   * replica can delete it with such a version.
   */
  noteCreated(): void {
    this.#isMarkerOurs = true
  }

  /** @returns the leader key's current version if the key has only been renewed since version `announced`; otherwise `announced` */
  async afterRenewals(announced: Version, budget: Budget): Promise<Version> {
    const leader = await this.#read(KEYS.leader, budget)
    const [created, modified] = [indexOf(leader, 'createdIndex'), indexOf(leader, 'modifiedIndex')]
    // `announced` stays if the leader key is unreadable, was created anew since that version, or has not changed at all.
    if (created === null || modified === null || isNewer(created, announced) || !isNewer(modified, announced))
      return announced
    const rewritten = indexOf(await this.#read(MARKER_KEY, budget), 'modifiedIndex')
    // The changes were only renewals if `rewritten` exists and is older than the announced version.
    return rewritten !== null && isNewer(announced, rewritten) ? version(modified) : announced
  }

  async #read(key: string, budget: Budget): Promise<EtcdNode | null> {
    const { gateway, prefix } = this.#parts
    const request: Request = { method: 'GET', path: pathOf(prefix + key), query: { quorum: 'true' } }
    const answer = await gateway.call(request, budget, 'persist')
    const verdict = answer.kind === 'unreachable' ? null : readVerdict(answer)
    return verdict?.kind === 'node' ? verdict.node : null
  }
}

function indexOf(node: EtcdNode | null, name: 'createdIndex' | 'modifiedIndex'): string | null {
  return node?.[name]?.toString() ?? null
}
