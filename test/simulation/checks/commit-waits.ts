import { isNostream, isNosync } from '../../../src/cluster/keys/tags.ts'
import { lockOwner } from '../../../src/cluster/keys/view.ts'
import type { JournalEvent } from '../../../src/cluster/reports/journal-event.ts'
import { minimumSync, syncMode } from '../../../src/cluster/settings/settings.ts'
import type { Memory } from '../../../src/ha/memory.ts'
import type { Postmaster } from '../pg/postmaster.ts'
import type { Host } from '../world/host.ts'
import type { World } from '../world/world.ts'

/** An agent needs one cycle to notice a state and one to act on it. */
const CYCLES = 3
const HELD_MS = 5000

interface Streak {
  readonly postmaster: Postmaster
  readonly since: number
  readonly cycles: number
}

/** Watches one agent: whatever the checkpointer does, commits wait for the standbys that the mode requires, and for no others. */
export class CommitWaits {
  readonly #world: World
  readonly #host: Host
  readonly #memory: () => Memory
  /** The consecutive cycles in which a commit has waited although `synchronous_standby_names` is empty. */
  #held: Streak | null = null
  /**
   * The consecutive cycles in which this standby could prepare for a promotion: its agent knew that commits would then have to wait for a standby,
   * and its checkpointer was free.
   */
  #ready: Streak | null = null

  constructor(world: World, host: Host, memory: () => Memory) {
    this.#world = world
    this.#host = host
    this.#memory = memory
  }

  /**
   * Checks that commits wait for a standby after a promotion. It looks at the server and not at the `sync` key, because an agent that wrongly empties
   * that key would otherwise pass.
   */
  step({ kind, what }: JournalEvent): void {
    const commits = this.#host.server.postmaster?.commits
    if (kind !== 'did' || what !== 'promote' || !this.#host.server.isWritable || !commits?.passesStandbys) return
    const standby = this.#otherStandby()
    // With `primary_start_timeout` the user has limited how long a promotion waits, so the check does not apply.
    if (standby === null || 'primary_start_timeout' in this.#world.options.dynamicConfig) return
    this.#world.violations.report(
      'a second copy',
      `${this.#host.name} opens, and its commits do not wait for ${standby}`,
    )
  }

  cycle({ text }: { readonly text: string }): void {
    const { name, server } = this.#host
    const { violations, scheduler } = this.#world
    const { postmaster } = server
    const answers = postmaster?.phase === 'ready' && postmaster.process.isRunning && !postmaster.isDeaf
    const commits = answers && !server.connectionsFull && !server.disk.isHung ? postmaster.commits : null

    const waitsSince = commits?.isHeld ? commits.oldestWaitingSince : null
    this.#held = waitsSince === null ? null : this.#longer(waitsSince <= (this.#held?.since ?? 0) ? this.#held : null)
    if (this.#held && this.#held.cycles >= CYCLES && scheduler.now - this.#held.since > HELD_MS)
      violations.report('no commit held', `${name} has no standby names, but its commits wait`)

    const wasReady = this.#ready?.postmaster === postmaster && this.#ready.cycles >= CYCLES
    const needsWait = commits !== null && postmaster?.inRecovery === true && this.#needsWait()
    if (!needsWait || !wasReady)
      this.#ready = needsWait && !commits.isCheckpointerBusy ? this.#longer(this.#ready) : null
    else if (text.includes('restartpoint'))
      violations.report('no wait for a checkpoint', `${name} postpones its promotion, although it had time to prepare`)
  }

  #longer(streak: Streak | null): Streak | null {
    const { postmaster } = this.#host.server
    if (streak?.postmaster === postmaster) return { ...streak, cycles: streak.cycles + 1 }
    return postmaster && { postmaster, since: this.#world.scheduler.now, cycles: 1 }
  }

  #needsWait(): boolean {
    const { settings, store } = this.#memory()
    if (syncMode(settings) === 'off' || settings.paused || !store.view) return false
    return minimumSync(settings) > 0 || this.#otherStandby() !== null
  }

  /** A running standby that this agent knows of, and that has neither led last nor just tried to. */
  #otherStandby(): string | null {
    const { view } = this.#memory().store
    const { branch } = this.#host.server.files?.position ?? {}
    if (!view || !branch) return null
    const leaders = [this.#host.name, branch.owner, branch.parent?.owner, view.sync.leader, lockOwner(view)]
    const other = view.members.find(({ name, data: { tags } }) => {
      const isStandby = this.#world.hosts.get(name)?.server.postmaster?.inRecovery === true
      return isStandby && !leaders.includes(name) && !isNosync(tags) && !isNostream(tags)
    })
    return other?.name ?? null
  }
}
