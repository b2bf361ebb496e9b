import { stat } from 'node:fs/promises'
import type { Context } from '../../context.ts'
import type { LocalDataDirectory } from '../../data-directory.ts'
import { dataDirectoryModes, errorText, readText, replaceFile } from '../../files.ts'
import type { WatchedServer } from '../../processes/watched-server.ts'
import { HEADER } from './layout.ts'

type ManagedParts = Pick<Context, 'log'> & {
  readonly dataDirectory: LocalDataDirectory
  readonly server: WatchedServer
}

/** A fingerprint of the file's metadata. It changes with any write, even with one that was undone. */
export async function fileFingerprint(path: string): Promise<string> {
  const found = await stat(path).catch(() => null)
  return found ? [found.ino, found.size, found.ctimeMs].join() : 'missing'
}

/** Remembers what the agent has written to each configuration file, so that changes by other programs can be recognized. */
export class ManagedFiles {
  readonly #parts: ManagedParts
  readonly #written = new Map<string, { readonly stamp: string; readonly text: string | null }>()
  #writing: Promise<unknown> = Promise.resolve()

  constructor(parts: ManagedParts) {
    this.#parts = parts
  }

  /** `unknown`: this agent has not written the file yet. `touched`: the file has the agent's text, but may have had another text in between. */
  async stateOf(path: string): Promise<'unknown' | 'intact' | 'touched' | 'changed'> {
    const written = this.#written.get(path)
    if (!written) return 'unknown'
    if (written.stamp === (await fileFingerprint(path))) return 'intact'
    return written.text === (await readText(path)) ? 'touched' : 'changed'
  }

  /** The text that this agent last wrote to the file; `null`: it has not written it. */
  textOf(path: string): string | null {
    return this.#written.get(path)?.text ?? null
  }

  /** Runs `work` after all work that was passed here earlier, so that an older text of a file never replaces a newer one. */
  serialized<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#writing.then(work)
    this.#writing = done.catch(() => undefined)
    return done
  }

  /**
   * Replaces a file. If another program has changed it while the server runs, that text is saved as `<path>.replaced`.
   * @param put replaces the file, and returns its new text
   * @returns whether the new text differs from the old one
   */
  write(path: string, put: () => Promise<string>): Promise<boolean> {
    return this.serialized(async () => {
      const before = await readText(path)
      const known = this.#written.get(path)
      const text = await put()
      const stamp = await fileFingerprint(path)
      // If another program has already overwritten the file again, no stamp is recorded, so that the file does not count as intact.
      this.#written.set(path, { stamp: text === (await readText(path)) ? stamp : '', text })
      const isForeign = known ? before !== known.text : !before?.startsWith(HEADER)
      if (before && before !== text && isForeign && this.#parts.server.isAlive())
        await this.saveReplacedText(path, before)
      return before !== text
    })
  }

  /** Saves a text that the agent overwrites as `<path>.replaced`, so that the DBA can recover an edit. */
  async saveReplacedText(path: string, text: string): Promise<void> {
    const { dataDirectory, log } = this.#parts
    try {
      await replaceFile(`${path}.replaced`, text, (await dataDirectoryModes(dataDirectory.path)).file)
      log.info(`The former text of ${path} is kept in ${path}.replaced`)
    } catch (error) {
      log.error(`The former text of ${path} could not be kept: ${errorText(error)}`)
    }
  }
}
