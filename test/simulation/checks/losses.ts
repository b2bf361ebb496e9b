/**
 * Invariant: while a DBA follows the advice of `status`, no acknowledged commit is lost that a disk still has, and a failover loses no more than the
 * advice said. Commits that an automatic failover gave up before the DBA came do not count.
 *
 * Advice that gives a lower bound or "unknown" as the loss promises no maximum. The failover may then lose more, but only WAL whose position the lost
 * leader had not yet published in the DCS, because `status` could have reported all the rest. claims.ts checks that a lower bound is not too high.
 */
import { viewFromKeys } from '../../../src/cluster/keys/view.ts'
import type { Remedy } from '../../../src/cluster/reports/problem.ts'
import { type Branch, sharedUpTo, type WalPosition } from '../pg/wal.ts'
import type { World } from '../world/world.ts'

/** The newest acknowledged commit of each branch. */
type Commits = Map<Branch, number>

function raise(commits: Commits, branch: Branch, lsn: number): void {
  commits.set(branch, Math.max(lsn, commits.get(branch) ?? 0))
}

/** The LSN up to which the WAL that ends at `position` includes this branch. */
function endIn(position: WalPosition | undefined, branch: Branch): number {
  return Math.max(branch.forkLsn, (position && sharedUpTo(position, branch)) ?? 0)
}

export class Losses {
  readonly #world: World
  readonly #gone: ReadonlySet<string>
  readonly #acknowledged: Commits = new Map()
  /** The newest acknowledged commit of each branch that was on a disk which is not gone for good. */
  readonly #saved: Commits = new Map()
  /** The last failover that the DBA ordered, and the leader's position in the DCS then. */
  #order: { readonly way: Remedy; readonly publishedLsn: number } | null = null

  constructor(world: World, gone: ReadonlySet<string>) {
    this.#world = world
    this.#gone = gone
  }

  look(): void {
    const disks = [...this.#world.hosts.values()]
      .filter(({ name }) => !this.#gone.has(name))
      .map(({ server }) => (server.unmounted?.files ?? server.files)?.position)
    for (const { branch, lsn } of this.#world.durability.newest) {
      raise(this.#acknowledged, branch, lsn)
      for (const disk of disks) raise(this.#saved, branch, Math.min(lsn, endIn(disk, branch)))
    }
  }

  accept(way: Remedy): void {
    if (way.action !== 'failover' && way.action !== 'recover') return
    // `recover` is advised only when the DCS does not answer, so that advice cannot know the leader's position. The command shows it before it asks
    // for confirmation.
    const publishedLsn = way.action === 'failover' ? viewFromKeys(this.#world.store.tree.keys).status.lastLsn : 0
    this.#order = { way, publishedLsn }
  }

  /** The WAL of acknowledged commits that the present primary lacks. */
  get bytes(): number {
    return this.#lacked(this.#acknowledged)
  }

  /** Call this when the cluster has a primary again. */
  faults(): readonly string[] {
    const needless = this.#lacked(this.#saved)
    if (needless > 0) return [`${needless} bytes of commits are lost that a returning host had`]
    if (!this.#order) return []
    const { way, publishedLsn } = this.#order
    const isMaximum = way.loses === null || way.loses.bound === 'at_most'
    const lost = isMaximum ? this.bytes : this.#lacked(this.#acknowledged, publishedLsn)
    const said = way.loses?.what ?? 'nothing'
    return lost > (way.loses?.bytes ?? 0) ? [`more is lost than the screen said\n${lost} bytes, and not ${said}`] : []
  }

  #lacked(commits: Commits, upTo = Number.POSITIVE_INFINITY): number {
    const primary = this.#world.singleWriter.writers()[0]?.files?.position
    return [...commits].reduce(
      (sum, [branch, end]) => sum + Math.max(0, Math.min(end, upTo) - endIn(primary, branch)),
      0,
    )
  }
}
