import { basename } from 'node:path'
import { exists, readText } from '../../files.ts'
import { HEADER } from '../files/layout.ts'
import type { ManagedFiles } from '../files/managed-files.ts'
import { haveSameRules, rulesIn } from './edits.ts'

/**
 * Tracks edits by hand of pg_hba.conf and the other access files. Such an edit must not be lost silently, because it may keep an intruder out.
 * Invariant: an edit is reported while it is in the file, and also after the agent has overwritten it.
 */
export class AccessEdits {
  readonly #managed: ManagedFiles
  /** The edited text of each path is kept in memory, because a rewind or a new copy replaces the file before the agent writes it. */
  readonly #edits = new Map<string, string>()
  readonly #overwrittenEdits = new Map<string, string>()

  constructor(managed: ManagedFiles) {
    this.#managed = managed
  }

  /**
   * Checks whether the access file at `path` has been edited by hand.
   * @param accepted the last rules of the agent that PostgreSQL accepted. They are kept in the data directory, so they survive an agent's restart
   * and are part of a copy.
   * @returns the edited text; `null`: there is no edit
   */
  async findEdit(path: string, accepted: string | null, isRunning: boolean): Promise<string | null> {
    return this.#managed.serialized(async () => {
      const present = await readText(path)
      const agentTexts = [this.#managed.textOf(path), accepted].filter((text) => text !== null)
      // If the server is stopped, only a file that an agent has written can be an edit. Any other has the default rules of initdb, or of a package
      // in `config_dir`, which have never been in force for this cluster.
      const mayBeEdit = isRunning || (accepted !== null && present?.includes(HEADER))
      if (present !== null && mayBeEdit && !agentTexts.some((text) => haveSameRules(text, present)))
        this.#edits.set(path, present)
      else if (isRunning) this.#edits.delete(path)
      return this.#edits.get(path) ?? null
    })
  }

  /** Call this before writing `text` to `path`. If that would overwrite an edit, the edited file is saved as `.replaced` and reported. */
  async saveEditBeforeWrite(path: string, text: string): Promise<void> {
    const edit = this.#edits.get(path)
    this.#edits.delete(path)
    if (haveSameRules(this.#overwrittenEdits.get(path) ?? '', text)) this.#overwrittenEdits.delete(path)
    if (edit === undefined || haveSameRules(edit, text)) return
    // When the agent adopts a server, the configuration keeps that server's rules and adds those that the agents need. That loses no edit.
    const isAdoption = this.#managed.textOf(path) === null && !edit.includes(HEADER)
    const rules = new Set(rulesIn(text))
    if (isAdoption && rulesIn(edit).every((rule) => rules.has(rule))) return
    await this.#managed.saveReplacedText(path, edit)
    this.#overwrittenEdits.set(path, edit)
  }

  /** The `.replaced` files that keep edited rules which were overwritten. The DBA acknowledges one by deleting it. */
  async overwrittenEdits(): Promise<readonly string[]> {
    for (const path of this.#overwrittenEdits.keys())
      if (!(await exists(`${path}.replaced`))) this.#overwrittenEdits.delete(path)
    return [...this.#overwrittenEdits.keys()].map((path) => `${basename(path)}.replaced`)
  }
}
