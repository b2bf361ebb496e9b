import { NEVER_MS } from '../../cluster/background-tasks.ts'
import { type BackupPlan, isStanza } from '../../cluster/settings/backup-plan.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import { type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { inOneLine, textForm, textItems } from '../../cluster/text/values.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type { BackupStorageApi } from '../../ports/backups.ts'
import { type Clock, withBudget } from '../../ports/clock.ts'
import type { Insight } from '../../ports/insight.ts'
import type { Log } from '../../ports/log.ts'
import { type TaskOutcome } from '../../ports/scheduler.ts'
import {
  configFileIn,
  isPlainPath,
  locationOf,
  managedFile,
  parseStorage,
  type Storage,
  secretsOf,
} from '../core/storage.ts'
import type { BackupSource } from '../tools/port.ts'
import { fileObstacle, installedStorage, storageId, writeStorage } from './file.ts'
import {
  checkSharingMarkers,
  type RepositoryTrial,
  removeSharingMarker,
  tryRepository,
  writeSharingMarker,
} from './trial.ts'

/**
 * `matriarchctl backups --setup` must put the same repository settings, with their secrets, on every member, but the DCS must not hold secrets. So
 * the DCS has only their hash, the storage ID (`backup.storage_id`), and members pass the settings to each other over the REST API.
 *
 * Invariant: pgBackRest's file gets only the storage settings that have that hash. So a setup takes effect only when that ID is written, and a
 * refused or killed setup has changed no file. A member gets the settings themselves from its existing file, from the check that `backups --setup`
 * has just made on it, or from another member.
 */

export interface StorageFacts {
  readonly name: string
  readonly scope: string
  readonly plan: BackupPlan | null
  readonly source: BackupSource
  readonly systemIdentifier: string | null
  /** It is set only if this member is the leader. */
  readonly timeline?: Timeline | undefined
  /** The other members, the leader first. */
  readonly peers: readonly { readonly name: string; readonly apiUrl: string }[]
  /** The REST API has TLS, or can be reached only from this host. */
  readonly isPrivate: boolean
}

export interface StorageParts {
  readonly clock: Clock
  readonly log: Log
  readonly facts: () => StorageFacts
  readonly ask: Insight['ask']
  /** @returns `archive_mode` of the running server, or `null` if the server does not answer */
  readonly archiveMode: (signal: AbortSignal) => Promise<string | null>
  /** @returns the setting of this member that prevents archiving with `file` */
  readonly conflict: (file: string, signal: AbortSignal) => Promise<string | null>
}

const ASK_LIMIT_MS = 10_000
const INSECURE_API_REFUSAL = 'secrets are handed over only where restapi has authentication and TLS'

/** Maintains pgBackRest's configuration file on this member, for a cluster that `matriarchctl backups --setup` has configured. */
export class StorageKeeper implements BackupStorageApi {
  readonly #parts: StorageParts
  readonly #end = new AbortController()
  /** The settings that are in pgBackRest's file. */
  #installed: Storage | null = null
  /** Their hash is kept, because each cycle asks for it. */
  #installedId: string | null = null
  /** The settings that the step `offer` has tried on this member. They are installed once the DCS has their ID. */
  #offered: Storage | null = null
  #failure: string | null = null
  /** Trials of storage settings run one at a time, because they share one temporary file. */
  #trials: Promise<unknown> = Promise.resolve()

  constructor(parts: StorageParts) {
    this.#parts = parts
  }

  /** Whether this member's pgBackRest configuration is the one that `plan` needs, or the agent does not manage that file. */
  isConfiguredFor(plan: BackupPlan | null): boolean {
    return managedFile(plan) === null || plan?.storageId === this.#installedId
  }

  end(): void {
    this.#end.abort()
  }

  /** Makes one attempt to put the file in place. If the agent manages no file (`managedFile` is `null`), no repeat is scheduled. */
  async run(): Promise<TaskOutcome> {
    const facts = this.#parts.facts()
    this.#failure = await this.#install(facts).catch(errorText)
    const problem = this.#failure === null ? null : { error: this.#failure }
    return managedFile(facts.plan) === null ? { problem, nextMs: NEVER_MS } : { problem, failed: problem !== null }
  }

  /** Writes pgBackRest's file with the settings whose hash the DCS has. Returns why that failed, or `null`. */
  async #install(facts: StorageFacts): Promise<string | null> {
    const { plan, scope, source, systemIdentifier } = facts
    const file = managedFile(plan)
    if (file === null || plan?.storageId === undefined) return null
    const stanza = plan.stanza ?? scope
    const known = [await installedStorage(file), this.#installed, this.#offered]
    const local = known.find((one) => one && storageId(one) === plan.storageId)
    const storage = local ?? (await this.#fetch(plan.storageId, facts))
    if (typeof storage === 'string') return storage
    // Storage settings from another member are tested before they are written. `backups --setup` has not checked this host, and a directory that is
    // not mounted here would become a second repository.
    const trial = { storage, file, stanza, source, systemIdentifier }
    const obstacle = local
      ? await fileObstacle(file, source.dataDir)
      : await this.#serialized(() => tryRepository(trial, 'stanza must exist', this.#end.signal))
    if (obstacle !== null) return obstacle
    const member = { stanza, dataDir: source.dataDir, retention: plan.retention, processes: plan.processes }
    if (await writeStorage(file, storage, member))
      this.#parts.log.info(`Wrote ${file}, for the backups in ${locationOf(storage)}`)
    this.#installed = storage
    this.#installedId = plan.storageId
    return null
  }

  /** Asks the other members in turn for the settings with this hash. Returns the settings, or why no member has handed them over. */
  async #fetch(id: string, { peers }: StorageFacts): Promise<Storage | string> {
    const { clock, ask } = this.#parts
    const { signal } = this.#end
    const request = { method: 'GET', endpoint: `backup-storage?id=${id}`, needsCredentials: true } as const
    const refusals: string[] = []
    for (const { name, apiUrl } of peers) {
      const reply = await withBudget(clock, ASK_LIMIT_MS, signal, (budget) => ask(apiUrl, request, budget))
      // A string in place of the settings means that there are none.
      const storage = reply.kind === 'answered' ? parseStorage(parseJson(reply.body)) : ''
      if (typeof storage !== 'string' && storageId(storage) === id) return storage
      // Only the body of a 409 is quoted, because any other body may hold secrets.
      const said = reply.kind === 'silent' ? reply.reason : reply.status === 409 ? reply.body : `status ${reply.status}`
      refusals.push(`${name}: ${inOneLine(said.trim(), 100)}`)
    }
    return `no other member hands over the repository's settings${refusals.length > 0 ? ` (${refusals.join('; ')})` : ''}`
  }

  #serialized<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#trials.then(work)
    this.#trials = done.catch(() => undefined)
    return done
  }

  async state(signal: AbortSignal): Promise<JsonObject> {
    return {
      storage_id: this.#installedId,
      location: this.#installed && locationOf(this.#installed),
      problem: this.#failure,
      archive_mode: await this.#parts.archiveMode(signal),
    }
  }

  /**
   * Hands the installed settings, with their secrets, to a member that lacks them.
   * @param isAuthenticated the REST API requires a password or a client certificate
   */
  share(id: string, isAuthenticated: boolean): JsonObject | string {
    const storage = this.#installed
    if (!storage || id !== this.#installedId) return 'this member does not have that storage'
    return this.#wouldExposeSecrets(storage, isAuthenticated) ? INSECURE_API_REFUSAL : storage
  }

  /** Settings with secrets may pass through the REST API only if it has authentication, and either has TLS or is reachable only from this host. */
  #wouldExposeSecrets(storage: Storage, isAuthenticated: boolean): boolean {
    return secretsOf(storage).length > 0 && !(isAuthenticated && this.#parts.facts().isPrivate)
  }

  /**
   * Runs one step of `backups --setup`. The steps come in this order:
   * - `check`: tries the repository, and writes a marker file into a backup directory.
   * - `compare`: looks for the marker files of all members, which proves that the directory is shared.
   * - `clean`: removes this member's marker file.
   * - `create`: creates the stanza, on the leader only.
   * - `offer`: checks that this member sees the stanza, and keeps the settings in memory.
   */
  async runSetupStep(request: JsonObject, isAuthenticated: boolean, signal: AbortSignal): Promise<JsonObject | string> {
    const { scope, plan, source, systemIdentifier, timeline } = this.#parts.facts()
    const storage = parseStorage(request['storage'])
    if (typeof storage === 'string') return storage
    if (this.#wouldExposeSecrets(storage, isAuthenticated)) return INSECURE_API_REFUSAL
    const [folder, stanza] = [textForm(request['config_dir']), plan?.stanza ?? scope]
    if (!isPlainPath(folder)) return `config_dir ${inOneLine(folder, 100)}: expected an absolute path without spaces`
    if (!isStanza(stanza))
      return `pgBackRest needs a name of letters, digits and . _ -, not ${stanza}: set backup.stanza`
    // With a `timeline`, the trial also checks the repository for abandoned WAL. The repository in use is not checked for that, because a refusal
    // would protect nothing, and would prevent a change of its keys.
    const isInUse = managedFile(plan) !== null && this.#installed && locationOf(this.#installed) === locationOf(storage)
    const file = configFileIn(folder, stanza)
    const trial = { storage, file, stanza, source, systemIdentifier, timeline: isInUse ? undefined : timeline }
    const refusal = await this.#serialized(() => this.#step(request, trial, signal)).catch(errorText)
    // The storage ID is hashed with a random salt, so that the secrets cannot be guessed from it. If the request has the installed settings, their
    // salt is returned. That is safe, because the caller has shown that it knows every secret. With the same salt, a repeated `backups --setup`
    // computes the same storage ID, and so does not cancel a running backup.
    const salt = this.#installed?.salt ?? ''
    return refusal ?? (storageId({ ...storage, salt }) === this.#installedId ? { salt } : {})
  }

  /** Returns why the step has failed, or `null`. */
  async #step({ step, members }: JsonObject, trial: RepositoryTrial, signal: AbortSignal): Promise<string | null> {
    const { name } = this.#parts.facts()
    switch (textForm(step)) {
      case 'check':
        return (
          (await this.#parts.conflict(trial.file, signal)) ??
          (await tryRepository(trial, 'stanza may be missing', signal)) ??
          writeSharingMarker(trial, name)
        )
      case 'compare':
        return checkSharingMarkers(trial, Array.isArray(members) ? textItems(members) : [])
      case 'clean':
        return removeSharingMarker(trial, name)
      case 'create':
        return tryRepository(trial, 'create stanza', signal)
      case 'offer': {
        const refusal = await tryRepository(trial, 'stanza must exist', signal)
        if (refusal === null) this.#offered = trial.storage
        return refusal
      }
      default:
        return 'step: expected check, compare, clean, create or offer'
    }
  }
}
