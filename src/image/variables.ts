import { isObject, type Json, type JsonObject } from '../cluster/text/json.ts'
import { shortForm } from '../cluster/text/values.ts'
import { parseYaml } from '../config/yaml/yaml.ts'

export type Environment = Readonly<Record<string, string | undefined>>

/** `reportInvalid` does not quote the value of a variable with such a name. */
const SECRET = /PASSWORD|PASSPHRASE|SECRET|TOKEN|_KEY$|CONFIGURATION|AUTH|PRIVATE/

/** Reads the container's variables and collects the errors; each caller says what form it expects. An empty variable counts as unset. */
export class Variables {
  readonly #env: Environment
  /** SSL_TEST_RELOAD is never reported as unused, because new certificates are reloaded even without that switch. */
  readonly #readNames = new Set(['SSL_TEST_RELOAD'])
  /** One line for each variable that cannot be used, in the order in which they were read. */
  readonly problems: string[] = []

  constructor(env: Environment) {
    this.#env = env
  }

  text(name: string): string | null {
    this.#readNames.add(name)
    return this.#env[name] || null
  }

  /** This is for the few variables whose empty value has a meaning. */
  textEvenIfEmpty(name: string): string | null {
    return this.text(name) ?? this.#env[name] ?? null
  }

  /** @returns `null` if the variable is unset or invalid */
  matching(name: string, form: RegExp, expected: string): string | null {
    const text = this.text(name)
    if (text === null || form.test(text)) return text
    this.reportInvalid(name, expected)
    return null
  }

  /** Reads a variable that becomes one word of a command, or of a line in pg_hba.conf. */
  word(name: string): string | null {
    return this.matching(name, /^[^\s"'\\#]+$/, 'no blanks, no quotes and no #')
  }

  /** The form is restricted, because paths become part of shell commands. */
  path(name: string): string | null {
    return this.matching(name, /^\/[\w./@+-]+$/, 'a path that begins with /, without blanks or quotes')
  }

  /** Any value but `false`, `off`, `no` and `0` means true. */
  flag(name: string, fallback = false): boolean {
    const text = this.text(name)
    return text === null ? fallback : !/^(false|off|no|0)$/i.test(text.trim())
  }

  integer(name: string, [least, most]: readonly [number, number]): number | null {
    const text = this.text(name)
    if (text === null) return null
    const value = /^\d{1,9}$/.test(text.trim()) ? Number(text) : Number.NaN
    if (value >= least && value <= most) return value
    this.reportInvalid(name, `a whole number from ${least} to ${most}`)
    return null
  }

  /** Reads a YAML or JSON mapping. */
  mapping(name: string): JsonObject | null {
    const value = this.#yaml(name)
    if (value === null || isObject(value)) return value
    this.reportInvalid(name, `a mapping in YAML (key: value), not a ${Array.isArray(value) ? 'list' : typeof value}`)
    return null
  }

  reportInvalid(name: string, expected: string): void {
    // The credentials of a URL are masked, because they may include a password.
    const value = (this.#env[name] ?? '').replace(/\/\/.*@/s, '//***@')
    this.problems.push(`${name}: expected ${expected}${SECRET.test(name) ? '' : `, got ${shortForm(value)}`}`)
  }

  /** @returns the variables that match `pattern` and that the image has not read */
  unread(pattern: RegExp): readonly string[] {
    const names = Object.keys(this.#env).filter((name) => this.#env[name])
    return names.filter((name) => pattern.test(name) && !this.#readNames.has(name)).sort()
  }

  /** @returns the variables with this prefix, by their names without it */
  beginningWith(prefix: string, isWanted: (rest: string) => boolean = () => true): Readonly<Record<string, string>> {
    const names = Object.keys(this.#env).filter(
      (name) => name.startsWith(prefix) && isWanted(name.slice(prefix.length)),
    )
    return Object.fromEntries(
      names.flatMap((name) => {
        const text = this.text(name)
        return text === null ? [] : [[name.slice(prefix.length), text]]
      }),
    )
  }

  #yaml(name: string): Json {
    const text = this.text(name)
    if (text === null) return null
    const parsed = parseYaml(text)
    if (parsed.kind !== 'error') return parsed.value
    this.problems.push(`${name}${parsed.line === null ? '' : `, line ${parsed.line}`}: ${parsed.message}`)
    return null
  }
}
