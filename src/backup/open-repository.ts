/*
 * Lists the backup repository, and makes sure that this cluster may use it:
 * 1. In a cluster that began as a copy of another, the leader checks whether it may write there (claim.ts), and a replica whether that is settled.
 * 2. The leader creates a missing stanza, or upgrades that of the former major version.
 * 3. A repository that is broken or holds another database is refused.
 * 4. The leader of a copy adds or renews the cluster's entry in the list of writers.
 */
import type { BackupPlan } from '../cluster/settings/backup-plan.ts'
import type { Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import { RepositoryClaim } from './claim.ts'
import { repositoryMismatch } from './core/due.ts'
import type { Repository } from './core/repository.ts'
import { pgBackRestNeeded } from './core/tool-versions.ts'
import { type Claimant, withInherited } from './core/writers.ts'
import type { BackupSource, BackupTool } from './tools/port.ts'

export interface OpenerFacts {
  readonly plan: BackupPlan | null
  /** This member is the leader and its server accepts writes, so it makes the backups. */
  readonly leads: boolean
  readonly source: BackupSource
  readonly systemIdentifier: string | null
  /** The system identifier that the cluster had before an upgrade in place or its rollback. */
  readonly formerSystemIdentifier?: string | null
  /** For example `15`. */
  readonly major: string
}

export interface OpenerParts {
  readonly clock: Clock
  readonly log: Log
  /** @returns this cluster's copy mark and timelines, or `null` if it did not begin as a copy of another cluster */
  readonly claimant: () => Promise<Claimant | null>
  /** Records in the data directory whether this copy of another cluster was refused as a writer of the repository. */
  readonly recordWriterRefusal: (isRefused: boolean) => Promise<void>
}

interface Refused {
  readonly kind: 'refused'
  readonly reason: string
  /** What may be shown of the repository. It is missing if the repository cannot be read. */
  readonly repository?: Repository
  /** This cluster is a copy, and the repository is another cluster's. */
  readonly isCopyRefused?: boolean
  /** When this cluster may take the repository over from its former writer. */
  readonly untilMs?: number | undefined
}

export type Opened =
  | { readonly kind: 'usable'; readonly repository: Repository }
  | Refused
  | { readonly kind: 'cancelled' }

/** An entry in the list of writers would otherwise expire with the WAL of an earlier major version, or by a lifecycle rule of the bucket. */
const RENEW_WRITER_EVERY_MS = 86_400_000

export class RepositoryOpener {
  readonly #parts: OpenerParts
  readonly #claim: RepositoryClaim
  #writerRenewedMs = 0

  constructor(parts: OpenerParts) {
    this.#parts = parts
    this.#claim = new RepositoryClaim(() => parts.clock.now())
  }

  async open(tool: BackupTool, facts: OpenerFacts, signal: AbortSignal): Promise<Opened> {
    const listed = await list(tool, signal)
    if (listed.kind !== 'usable') return listed
    const claimant = await this.#parts.claimant()
    if (!claimant) return this.#withOwnStanza(tool, listed.repository, facts, signal)
    const opened = facts.leads
      ? await this.#openAsWriter(tool, listed.repository, claimant, facts, signal)
      : await this.#withOwnStanza(
          tool,
          await hiddenUnlessWriter(tool, listed.repository, claimant, signal),
          facts,
          signal,
        )
    return opened.kind === 'usable'
      ? { ...opened, repository: withInherited(opened.repository, claimant.mark) }
      : opened
  }

  async #openAsWriter(
    tool: BackupTool,
    repository: Repository,
    claimant: Claimant,
    facts: OpenerFacts,
    signal: AbortSignal,
  ): Promise<Opened> {
    const { clock, log } = this.#parts
    const takeOverMs = facts.plan?.takeOverMs ?? null
    const claim = await this.#claim.examine(
      tool,
      { ...claimant, repository, takeOverMs, nowMs: clock.wallMs() },
      signal,
    )
    if (signal.aborted) return { kind: 'cancelled' }
    const isWriter = claim.kind === 'listed'
    const refusal = claim.kind === 'refused' ? claim : null
    const mismatch = isWriter ? null : repositoryMismatch(repository, facts, tool)
    const obstacle = mismatch ?? refusal?.reason ?? null
    await this.#parts.recordWriterRefusal(obstacle !== null)
    const isCopyRefused = mismatch === null && 'isForeign' in claim
    if (obstacle !== null)
      return { ...refusedAsForeign(repository, obstacle), isCopyRefused, untilMs: refusal?.untilMs }
    const opened = await this.#withOwnStanza(tool, repository, facts, signal)
    if (opened.kind !== 'usable') return opened
    const { id } = claimant.mark
    if (!isWriter) {
      const failure = await this.#claim.registerAsWriter(tool, id, signal)
      if (failure !== null) return refusedAsForeign(opened.repository, failure)
      log.info('This cluster is a copy, and the repository now lists it as a writer')
    } else if (isOfFormerVersion(repository, facts) || clock.wallMs() - this.#writerRenewedMs > RENEW_WRITER_EVERY_MS) {
      if ((await tool.writers.add(id, signal)).kind === 'done') this.#writerRenewedMs = clock.wallMs()
    }
    return opened
  }

  async #withOwnStanza(
    tool: BackupTool,
    repository: Repository,
    facts: OpenerFacts,
    signal: AbortSignal,
  ): Promise<Opened> {
    const isUpgrade = isOfFormerVersion(repository, facts)
    const needsStanza = !repository.database || repository.lacksStanza || isUpgrade
    if (!needsStanza || !facts.leads || !tool.createStanza) return unlessForeign(tool, repository, facts)
    this.#parts.log.info(
      isUpgrade
        ? `The cluster has another major version: the stanza ${tool.stanza} follows it`
        : `The repository has no stanza ${tool.stanza} yet: it is made`,
    )
    const made = await tool.createStanza(facts.source, signal, isUpgrade ? 'upgrade' : 'create')
    if (made.kind === 'failed') {
      const verb = isUpgrade ? `upgraded (${pgBackRestNeeded(facts.major)})` : 'made'
      return { kind: 'refused', repository, reason: `the stanza ${tool.stanza} cannot be ${verb}: ${made.reason}` }
    }
    const listed = await list(tool, signal)
    return listed.kind === 'usable' ? unlessForeign(tool, listed.repository, facts) : listed
  }
}

async function list(tool: BackupTool, signal: AbortSignal): Promise<Opened> {
  const outcome = await tool.list(signal)
  if (signal.aborted) return { kind: 'cancelled' }
  if (outcome.kind === 'unknown') return { kind: 'refused', reason: `the repository cannot be read: ${outcome.reason}` }
  const { repository } = outcome
  const reason = repository.problem
  return reason === null ? { kind: 'usable', repository } : { kind: 'refused', repository, reason }
}

/** A replica of a copy has nothing to test, and nothing to report, until its leader has listed the cluster as a writer. */
async function hiddenUnlessWriter(
  tool: BackupTool,
  repository: Repository,
  { mark }: Claimant,
  signal: AbortSignal,
): Promise<Repository> {
  const writers = await tool.writers.list(signal)
  return typeof writers !== 'string' && writers.includes(mark.id) ? repository : withoutBackups(repository)
}

/** The stanza still describes the database from before an upgrade in place or its rollback. */
function isOfFormerVersion({ database }: Repository, { formerSystemIdentifier }: OpenerFacts): boolean {
  return database !== null && database.systemIdentifier === formerSystemIdentifier
}

function unlessForeign(tool: BackupTool, repository: Repository, facts: OpenerFacts): Opened {
  const mismatch = repositoryMismatch(repository, facts, tool)
  return mismatch === null ? { kind: 'usable', repository } : refusedAsForeign(repository, mismatch)
}

/** This cluster must not report the backups of another cluster. */
function refusedAsForeign(repository: Repository, reason: string): Refused {
  return { kind: 'refused', repository: withoutBackups(repository), reason }
}

function withoutBackups({ earlier: _earlier, ...repository }: Repository): Repository {
  return { ...repository, backups: [] }
}
