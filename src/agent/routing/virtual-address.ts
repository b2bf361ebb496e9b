import { errorText } from '../../cluster/text/error-text.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import type { VirtualIpConfig } from '../../config/types.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'

/** The operations on this host's network. */
export interface NetworkTools {
  /** Adds the address, without a lifetime. */
  add(address: VirtualIpConfig): Promise<void>
  /** Makes the kernel remove the address after that time. It is cheap enough to call every second. A later `add` or `remove` overrides it. */
  setLifetime(address: VirtualIpConfig, seconds: number): void
  /** Removes the address, if it is there. */
  remove(address: VirtualIpConfig): Promise<void>
  /** Makes the neighbours update their ARP caches. */
  announce(address: VirtualIpConfig): Promise<void>
}

/** The ARP announcement is repeated, because a busy host may miss it, and a switch may just have learned the address's old location. */
const ANNOUNCEMENTS = 3
const ANNOUNCE_AGAIN_MS = 1000
/** The address's lifetime exceeds the peer lease by at least this much, so that not every heartbeat has to renew it. */
const LIFETIME_MARGIN_MS = 500
const FIRST_RETRY_MS = 1000
const LONGEST_RETRY_MS = 60_000
const NEVER = new AbortController().signal

/**
 * Adds the virtual IP to this host while its server takes writes, and removes it otherwise. Changes run one at a time. With fast failover the address
 * gets a kernel lifetime that follows the peer lease, the primary's short lease from its replicas.
 */
export class VirtualAddress {
  readonly #address: VirtualIpConfig
  readonly #tools: NetworkTools
  readonly #clock: Clock
  readonly #log: Log
  /**
   * Whether the last attempt has added the address, even if it failed (`#failure`). `null` forces a new attempt, as at the start, because an earlier
   * agent may have left the address here.
   */
  #isAssigned: boolean | null = null
  #isWanted = false
  /** Set if the last change of the address has failed. */
  #failure: { readonly text: string; readonly at: Instant; readonly retryMs: number } | null = null
  #work: Promise<void> | null = null
  /** When the kernel removes the address, or `null` if it has no lifetime. */
  #expiresAt: Instant | null = null

  constructor(address: VirtualIpConfig, tools: NetworkTools, parts: { readonly clock: Clock; readonly log: Log }) {
    this.#address = address
    this.#tools = tools
    this.#clock = parts.clock
    this.#log = parts.log
  }

  /** Resolves when the address is in the state that was last asked for, or the change has failed. */
  setWanted(isWritable: boolean): Promise<void> {
    this.#isWanted = isWritable
    this.#work ??= this.#adjust().finally(() => {
      this.#work = null
    })
    return this.#work
  }

  /** Repeats a change that has failed, with a backoff. On a busy host `ip` can time out, and the primary would then stay without the address. */
  async retry(): Promise<void> {
    const failure = this.#failure
    if (this.#work || !failure || elapsedMs(failure.at, this.#clock.now()) < failure.retryMs) return
    this.#isAssigned = null
    await this.setWanted(this.#isWanted)
  }

  /** With a peer lease the address expires by itself. Otherwise a dead or frozen agent would leave it answering ARP beside the next primary. */
  expireAfterLease(leaseEnd: Instant): void {
    if (this.#work || !this.#isAssigned || this.#failure || leaseEnd <= (this.#expiresAt ?? LONG_AGO)) return
    const now = this.#clock.now()
    if (leaseEnd <= now) return
    const seconds = Math.ceil((elapsedMs(now, leaseEnd) + LIFETIME_MARGIN_MS) / 1000)
    this.#expiresAt = later(now, seconds * 1000)
    this.#tools.setLifetime(this.#address, seconds)
  }

  /** Makes the address permanent again when this member stays the primary without a peer lease. The address then stays even if the agent dies. */
  async makePermanent(): Promise<void> {
    if (this.#expiresAt === null) return
    await this.#work
    if (this.#isAssigned) this.#isAssigned = null
    await this.setWanted(this.#isWanted)
  }

  async #adjust(): Promise<void> {
    while (this.#isAssigned !== this.#isWanted) {
      const isWanted = this.#isWanted
      const { ip, prefix, device } = this.#address
      // While a lifetime still runs, the address is already here, so adding it again needs neither a log line nor an announcement.
      const isNewAssignment = this.#expiresAt === null || this.#expiresAt <= this.#clock.now()
      this.#expiresAt = null
      try {
        if (isWanted) await this.#tools.add(this.#address)
        else await this.#tools.remove(this.#address)
        this.#failure = null
        // A removal is logged only if this agent had added the address.
        if (isWanted ? isNewAssignment : this.#isAssigned)
          this.#log.info(`${ip}/${prefix} is ${isWanted ? 'at' : 'no more at'} ${device}`)
        if (isWanted && isNewAssignment) void this.#announce()
      } catch (error) {
        const reason = errorText(error).trim()
        this.#noteFailure(`${ip}/${prefix} cannot be ${isWanted ? 'added to' : 'removed from'} ${device}: ${reason}`)
      }
      this.#isAssigned = isWanted
    }
  }

  #noteFailure(text: string): void {
    const same = this.#failure?.text === text ? this.#failure : null
    if (!same) this.#log.error(text)
    const retryMs = same ? Math.min(2 * same.retryMs, LONGEST_RETRY_MS) : FIRST_RETRY_MS
    this.#failure = { text, at: this.#clock.now(), retryMs }
  }

  async #announce(): Promise<void> {
    for (let i = 0; i < ANNOUNCEMENTS && this.#isWanted; i += 1) {
      await this.#tools.announce(this.#address).catch((error: unknown) => {
        this.#log.warning(`${this.#address.ip} was not announced: ${String(error)}`)
      })
      await this.#clock.sleep(ANNOUNCE_AGAIN_MS, NEVER)
    }
  }
}
