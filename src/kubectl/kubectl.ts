import { execFile, spawn } from 'node:child_process'
import { isObject, type JsonObject, parseJson } from '../cluster/text/json.ts'
import { systemClock } from '../system/clock.ts'

export const CLUSTERS = 'postgresqls.acid.zalan.do'
export const BACKUPS = 'backups.operator.matriarch'

const CALL_MS = 60_000
const POLL_MS = 1000
const OUTPUT_MAX = 256 * 1024 * 1024

/** Reaches the Kubernetes API through `kubectl`, which knows every way to log in. Methods reject with the error that it has printed. */
export class Kubectl {
  readonly #flags: readonly string[]

  /** @param flags for every call, such as `--namespace=shop` */
  constructor(flags: readonly string[]) {
    this.#flags = flags
  }

  /** @param name an object's name or an option such as `--selector`; without it, all objects are listed */
  get(resource: string, name?: string): Promise<JsonObject> {
    return this.#object(['get', resource, ...(name === undefined ? [] : [name])])
  }

  patch(resource: string, name: string, changes: JsonObject): Promise<JsonObject> {
    return this.#object(['patch', resource, name, '--type=merge', `--patch=${JSON.stringify(changes)}`])
  }

  create(object: JsonObject): Promise<JsonObject> {
    return this.#object(['create', '--filename=-'], JSON.stringify(object))
  }

  /** The current context of the kubeconfig, with its secrets redacted. */
  configuration(): Promise<JsonObject> {
    return this.#object(['config', 'view', '--minify'])
  }

  /** Yields the object now, and again each second until the signal aborts. */
  async *follow(resource: string, name: string, signal: AbortSignal): AsyncGenerator<JsonObject> {
    while (!signal.aborted) {
      yield await this.get(resource, name)
      await systemClock.sleep(POLL_MS, signal)
    }
  }

  /**
   * Runs kubectl on the user's terminal.
   * @returns its exit code
   */
  show(args: readonly string[]): Promise<number> {
    return new Promise((resolve, reject) => {
      spawn('kubectl', [...this.#flags, ...args], { stdio: 'inherit' })
        .once('error', reject)
        .once('exit', (code) => resolve(code ?? 1))
    })
  }

  /** This never rejects. `complaint` is `null` if the exit code is 0. */
  capture(args: readonly string[], input = ''): Promise<{ readonly out: string; readonly complaint: string | null }> {
    return new Promise((resolve) => {
      const options = { timeout: CALL_MS, maxBuffer: OUTPUT_MAX }
      const child = execFile('kubectl', [...this.#flags, ...args], options, (error, out, said) => {
        const complaint = error?.code === 'ENOENT' ? 'kubectl is not in the PATH' : said.trim() || noAnswer(args)
        resolve({ out, complaint: error ? complaint : null })
      })
      child.stdin?.on('error', () => undefined).end(input)
    })
  }

  async #object(args: readonly string[], input = ''): Promise<JsonObject> {
    const { out, complaint } = await this.capture([...args, '--output=json'], input)
    const object = complaint === null ? parseJson(out) : null
    if (isObject(object)) return object
    throw new Error(complaint ?? noAnswer(args))
  }
}

const noAnswer = (args: readonly string[]): string => `kubectl ${args[0]} gave no answer`
