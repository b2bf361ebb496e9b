import { execFile, spawn } from 'node:child_process'
import { isObject, type JsonObject, parseJson } from '../cluster/text/json.ts'
import { asKind, itemsOf, type Kind, type Kinds, type Patch, pluralOf, typeOf } from '../operator/core/kubernetes.ts'
import { systemClock } from '../system/clock.ts'

/** Names a kind as kubectl needs it. Custom resources get their group, because other operators have kinds of the same names. */
export function resourceOf(kind: Kind): string {
  const [, group] = typeOf(kind).apiVersion.split('/').toReversed()
  return group && /zalan|matriarch/.test(group) ? `${pluralOf(kind)}.${group}` : pluralOf(kind)
}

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

  async get<K extends Kind>(kind: K, name: string): Promise<Kinds[K]> {
    return asKind(kind, await this.#object(['get', resourceOf(kind), name]))
  }

  /** @param options such as `--selector` */
  async list<K extends Kind>(kind: K, ...options: readonly string[]): Promise<readonly Kinds[K][]> {
    return itemsOf(await this.#object(['get', resourceOf(kind), ...options])).map((item) => asKind(kind, item))
  }

  patch<K extends Kind>(kind: K, name: string, changes: Patch<Kinds[K]>): Promise<JsonObject> {
    return this.#object(['patch', resourceOf(kind), name, '--type=merge', `--patch=${JSON.stringify(changes)}`])
  }

  create(object: JsonObject): Promise<JsonObject> {
    return this.#object(['create', '--filename=-'], JSON.stringify(object))
  }

  /** The current context of the kubeconfig, with its secrets redacted. */
  configuration(): Promise<JsonObject> {
    return this.#object(['config', 'view', '--minify'])
  }

  /** Yields the object now, and again each second until the signal aborts. */
  async *follow<K extends Kind>(kind: K, name: string, signal: AbortSignal): AsyncGenerator<Kinds[K]> {
    while (!signal.aborted) {
      yield await this.get(kind, name)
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
