import type { Member } from '../../cluster/keys/member.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { memberAddress } from '../../cluster/reports/member-rows.ts'
import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import type { Ha } from '../../ha/world.ts'
import { type Budget, withBudget } from '../../ports/clock.ts'
import type { Insight, UnreachedPort } from '../../ports/insight.ts'
import { accepts } from '../../postgres/monitoring/probes.ts'

const ATTEMPT_MS = 2000
/** The least time between two checks, after one that found no fault and after one that did. */
const PAUSE_MS = { passed: 30_000, failed: 2000 }
/**
 * How long a request waits for a new check of a port that has failed. A repaired port answers in this time, so `status` does not report an
 * outdated fault.
 */
const RECHECK_WAIT_MS = 200

interface Parts {
  readonly ha: Pick<Ha, 'name' | 'clock' | 'memory'>
  readonly ask: Insight['ask']
  readonly signal: AbortSignal
}

/**
 * Checks that this standby can reach the REST and PostgreSQL ports of the other standbys. Standbys talk to each other only in a failover, so a
 * firewall between them would otherwise stay hidden until then. It does not log in to PostgreSQL, so it finds no fault in `pg_hba` or a password.
 */
export class PeerPorts {
  readonly #parts: Parts
  #unreached: readonly UnreachedPort[] = []
  #checkedAt: Instant = LONG_AGO
  #running: Promise<void> | null = null

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Returns the result of the last check, and starts the next one if it is due. */
  async unreached(): Promise<readonly UnreachedPort[]> {
    const { ha, signal } = this.#parts
    const checked = this.check()
    if (this.#unreached.length > 0) await Promise.race([checked, ha.clock.sleep(RECHECK_WAIT_MS, signal)])
    return this.#unreached
  }

  async check(): Promise<void> {
    const pauseMs = this.#unreached.length > 0 ? PAUSE_MS.failed : PAUSE_MS.passed
    if (elapsedMs(this.#checkedAt, this.#parts.ha.clock.now()) >= pauseMs)
      this.#running ??= this.#tryAll().finally(() => (this.#running = null))
    await this.#running
  }

  async #tryAll(): Promise<void> {
    const { name, memory, clock } = this.#parts.ha
    const { view } = memory.store
    const leader = view && lockOwner(view)
    const members = view && leader !== null && leader !== name ? view.members : []
    const others = members.filter((one) => one.name !== name && one.name !== leader && one.data.state === 'running')
    this.#unreached = (await Promise.all(others.map((member) => this.#tryMember(member)))).flat()
    if (others.length > 0) this.#checkedAt = clock.now()
  }

  async #tryMember(member: Member): Promise<readonly UnreachedPort[]> {
    const { ha, ask, signal } = this.#parts
    const { apiUrl } = member.data
    const { host, port } = memberAddress(member)
    const failsTwice = async (attempt: (budget: Budget) => Promise<boolean>): Promise<boolean> =>
      !(await withBudget(ha.clock, ATTEMPT_MS, signal, attempt)) &&
      !(await withBudget(ha.clock, ATTEMPT_MS, signal, attempt))
    const liveness = { method: 'GET', endpoint: 'liveness' } as const
    const [rest, postgres] = await Promise.all([
      apiUrl !== null && failsTwice(async (budget) => (await ask(apiUrl, liveness, budget)).kind === 'answered'),
      host && port && port < 65536 ? failsTwice((budget) => accepts(host, port, budget.signal)) : false,
    ])
    const ports = [...(rest ? ['rest' as const] : []), ...(postgres ? ['postgres' as const] : [])]
    return ports.map((one) => ({ member: member.name, port: one }))
  }
}
