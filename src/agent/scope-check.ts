/*
 * The data directory remembers its cluster, and a starting agent whose file names another one first asks the old members.
 * ha/leadership/rules/own-scope.ts decides from their answers.
 *
 * Invariant: the record binds only the directory for which it was written. A clone or a restored backup inherits the file, and may lead its own scope.
 */

import { readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { ClusterView } from '../cluster/keys/view.ts'
import { errorText } from '../cluster/text/error-text.ts'
import { isObject, parseJson, printJson, sectionOf } from '../cluster/text/json.ts'
import * as s from '../cluster/text/schema.ts'
import { putFile } from '../files/put-file.ts'
import { oldMembersToAsk, rivalInOldScope } from '../ha/leadership/rules/own-scope.ts'
import { type Clock, withBudget } from '../ports/clock.ts'
import type { Insight } from '../ports/insight.ts'
import type { Log } from '../ports/log.ts'

const FILE = 'matriarch.scope.json'
const ANSWER_MS = 3000
const MEMBERS_MAX = 32

/** The content of `FILE`. */
type ScopeRecord = s.Output<typeof ScopeRecord>
const ScopeRecord = s.lazy(() =>
  s.object({
    scope: s.orNull(s.text),
    namespace: s.orNull(s.text),
    /** The system identifier. */
    system: s.orNull(s.text),
    /** The REST addresses of the other members. */
    members: s.listOf(s.text),
    /** See `directoryIdentity`. */
    directory: s.orNull(s.text),
  }),
)

export interface OwnPlace {
  readonly name: string
  readonly scope: string
  readonly namespace: string
  readonly dataDir: string
  /** This member's REST address. */
  readonly apiUrl: string
}

interface Parts {
  readonly place: () => OwnPlace
  readonly ask: Insight['ask']
  readonly clock: Clock
  readonly log: Log
}

export class ScopeCheck {
  readonly #parts: Parts
  /** The REST addresses of the other members, the newest first. One that is down stays, because it may return and lead. */
  #members: readonly string[] = []
  #saved = ''

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * @param view the cluster that the configuration file names
   * @param isStandbyCluster that cluster follows a source
   * @returns why this agent must not start, or `null` if it may
   */
  async objection(view: ClusterView, isStandbyCluster: boolean, signal: AbortSignal): Promise<string | null> {
    const { ask, clock } = this.#parts
    const place = this.#parts.place()
    const record = await this.#read(place)
    if (!record) return null
    const members = record.members.slice(0, MEMBERS_MAX)
    const { scope, namespace, system } = record
    if (scope === place.scope && namespace === place.namespace) {
      this.#members = members
      return null
    }
    const oldMembers = oldMembersToAsk({ name: place.name, view, isStandbyCluster }, members)
    const replies = await withBudget(clock, ANSWER_MS, signal, (budget) =>
      Promise.all(oldMembers.map((url) => ask(url, { method: 'GET', endpoint: 'patroni' }, budget))),
    )
    const answers = replies.map((reply) => (reply.kind === 'answered' ? parseJson(reply.body) : null)).filter(isObject)
    const rival = rivalInOldScope({ scope, system }, answers)
    if (!rival) return null
    const [was, is] = [record, place].map(
      (one) => `scope ${printJson(one.scope)} in namespace ${printJson(one.namespace)}`,
    )
    return `Can't start: the configuration names ${is}, but these data belong to ${was}, in which ${printJson(sectionOf(rival, 'patroni')['name'] ?? null)} still runs. There would be two primaries. Correct the file. To rename the cluster, stop all its agents first. To make these data a cluster of their own, delete ${join(place.dataDir, FILE)}`
  }

  /** @param postmaster the running server. A new one may have a new copy of the data, with the record of their source. */
  async remember(view: ClusterView, postmaster: number): Promise<void> {
    const place = this.#parts.place()
    const listed = view.members.flatMap(({ name, data }) => (name === place.name ? [] : (data.apiUrl ?? [])))
    this.#members = [...new Set([...listed.filter((url) => !this.#members.includes(url)), ...this.#members])].slice(
      0,
      MEMBERS_MAX,
    )
    const record = {
      scope: place.scope,
      namespace: place.namespace,
      system: view.initialize,
      members: [...this.#members],
    }
    const state = printJson([record, postmaster, place.apiUrl])
    if (state === this.#saved) return
    // A failed write is repeated only at the next change, so that a full disk does not fill the log.
    this.#saved = state
    const path = join(place.dataDir, FILE)
    try {
      const groupReads = ((await stat(place.dataDir)).mode & 0o040) !== 0
      await putFile(
        path,
        printJson({ ...record, directory: await directoryIdentity(place) }),
        groupReads ? 0o640 : 0o600,
      )
    } catch (error) {
      this.#parts.log.warning(
        `A wrong scope would go unnoticed, because ${path} cannot be written: ${errorText(error)}`,
      )
    }
  }

  /** @returns `null` if there is no record of this very directory */
  async #read(place: OwnPlace): Promise<ScopeRecord | null> {
    const path = join(place.dataDir, FILE)
    try {
      const record = s.read(ScopeRecord, parseJson(await readFile(path, 'utf8')))
      if (!record) throw new Error('it holds no JSON object')
      return record.directory === (await directoryIdentity(place)) ? record : null
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT')
        this.#parts.log.warning(`The scope is not checked, because ${path} cannot be read: ${errorText(error)}`)
      return null
    }
  }
}

/**
 * Tells a data directory from its copies. A copy or a restore creates the control file anew, and a clone of the whole machine has another address.
 * Where a file system has no time of birth, Node.js gives that of the last change, which says nothing.
 */
async function directoryIdentity({ apiUrl, dataDir }: OwnPlace): Promise<string> {
  const { ino, birthtimeNs, ctimeNs } = await stat(join(dataDir, 'global', 'pg_control'), { bigint: true })
  return `${apiUrl} ${ino} ${birthtimeNs === ctimeNs ? 0n : birthtimeNs}`
}
