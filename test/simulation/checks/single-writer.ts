import type { PgServer } from '../pg/server.ts'
import type { Branch } from '../pg/wal.ts'
import type { Exemptions } from './exemptions.ts'
import type { Violations } from './violations.ts'

/** At no moment do two servers take writes of clients. */
export class SingleWriter {
  readonly #servers: ReadonlyMap<string, PgServer>
  readonly #violations: Violations
  readonly #exemptions: Exemptions

  constructor(servers: ReadonlyMap<string, PgServer>, violations: Violations, exemptions: Exemptions) {
    this.#servers = servers
    this.#violations = violations
    this.#exemptions = exemptions
  }

  /** A frozen server takes no writes, so it is checked again when it thaws. */
  writers(): PgServer[] {
    return [...this.#servers.values()].filter((server) => server.isWritable && server.postmaster?.process.isRunning)
  }

  /**
   * Whether an operator has caused two writers, and one of them is on a newer timeline than this branch. Commits that are still acknowledged on this
   * branch may then be lost, because the guarantee covers only one writer.
   */
  isOutrun({ timeline }: Branch): boolean {
    if (!this.#exemptions.allows('two writers')) return false
    return this.writers().some(({ files }) => files !== null && files.position.branch.timeline > timeline)
  }

  check(): void {
    const writers = this.writers()
    if (writers.length < 2 || this.#exemptions.allows('two writers') || this.#exemptions.allows('resumed writer'))
      return
    this.#violations.report('one writable primary', `${writers.map(({ host }) => host).join(' and ')} take writes`)
  }
}
