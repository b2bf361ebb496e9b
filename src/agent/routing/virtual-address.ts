import { errorText } from '../../cluster/text/error-text.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import type { VirtualIpConfig } from '../../config/types.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'

/** What is done to the network of this host. */
export interface NetworkTools {
  /** Adds the address, without a lifetime. */
  add(address: VirtualIpConfig): Promise<void>
  /** The kernel removes the address after so long. Cheap enough for every second. A later `add` or `remove` has the last word. */
  limit(address: VirtualIpConfig, seconds: number): void
  /** Takes it away, if it is there. */
  remove(address: VirtualIpConfig): Promise<void>
  /** Makes the neighbours learn where the address is now. */
  announce(address: VirtualIpConfig): Promise<void>
}

/** A host that was busy, or a switch that has just learned something else, hears it the next time. */
const ANNOUNCEMENTS = 3
const ANNOUNCE_AGAIN_MS = 1000
/** A lifetime exceeds the peer lease by at least so much, so that not every heartbeat has to renew it. */
const LIFETIME_MARGIN_MS = 500
const NEVER = new AbortController().signal

/** An address that is at this host while its server takes writes. */
export class VirtualAddress {
  readonly #address: VirtualIpConfig
  readonly #tools: NetworkTools
  readonly #clock: Clock
  readonly #log: Log
  /** `null`: an earlier agent may have left it here. */
  #isHere: boolean | null = null
  #isWanted = false
  #hasFailed = false
  #work: Promise<void> | null = null
  /** When the kernel removes the address; `null`: never. */
  #expiresAt: Instant | null = null

  constructor(address: VirtualIpConfig, tools: NetworkTools, parts: { readonly clock: Clock; readonly log: Log }) {
    this.#address = address
    this.#tools = tools
    this.#clock = parts.clock
    this.#log = parts.log
  }

  /** @returns when the last wish is fulfilled, or cannot be */
  follow(isWritable: boolean): Promise<void> {
    this.#isWanted = isWritable
    this.#work ??= this.#adjust().finally(() => {
      this.#work = null
    })
    return this.#work
  }

  /** With a peer lease the address ends by itself: a dead or frozen agent would leave it answering ARP beside the next primary. */
  holdUntil(leaseEnd: Instant): void {
    if (this.#work || !this.#isHere || this.#hasFailed || leaseEnd <= (this.#expiresAt ?? LONG_AGO)) return
    const now = this.#clock.now()
    if (leaseEnd <= now) return
    const seconds = Math.ceil((elapsedMs(now, leaseEnd) + LIFETIME_MARGIN_MS) / 1000)
    this.#expiresAt = later(now, seconds * 1000)
    this.#tools.limit(this.#address, seconds)
  }

  /** The peer lease is over and this member is still the primary: the address has to outlive the agent again. */
  async holdForGood(): Promise<void> {
    if (this.#expiresAt === null) return
    await this.#work
    if (this.#isHere) this.#isHere = null
    await this.follow(this.#isWanted)
  }

  async #adjust(): Promise<void> {
    while (this.#isHere !== this.#isWanted) {
      const isWanted = this.#isWanted
      const { ip, prefix, device } = this.#address
      const isNews = this.#expiresAt === null || this.#expiresAt <= this.#clock.now()
      this.#expiresAt = null
      this.#hasFailed = false
      try {
        if (isWanted) await this.#tools.add(this.#address)
        else await this.#tools.remove(this.#address)
        if (isWanted ? isNews : this.#isHere)
          this.#log.info(`${ip}/${prefix} is ${isWanted ? 'at' : 'no more at'} ${device}`)
        if (isWanted && isNews) void this.#announce()
      } catch (error) {
        this.#hasFailed = true
        const reason = errorText(error).trim()
        this.#log.error(`${ip}/${prefix} cannot be ${isWanted ? 'added to' : 'removed from'} ${device}: ${reason}`)
      }
      this.#isHere = isWanted
    }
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
