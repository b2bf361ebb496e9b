import { isPort } from '../cluster/text/host-port.ts'
import type { Json, JsonObject } from '../cluster/text/json.ts'
import { isTruthy, parseInteger, textForm, textItems } from '../cluster/text/values.ts'
import type { Problem } from '../config/types.ts'
import type { TlsClientFiles } from '../http/tls.ts'

/** The parsed section of a DCS in the configuration. */
export type ParsedSection<Options> =
  | { readonly kind: 'options'; readonly options: Options }
  | { readonly kind: 'problems'; readonly problems: readonly Problem[] }

export interface ParsedUrl {
  readonly endpoint: string
  readonly protocol: 'http' | 'https'
  readonly username: string
  readonly password: string
}

export interface HostAddress {
  readonly protocol: 'http' | 'https'
  readonly name: string
  readonly port: number
}

/** Parses the configuration section of a DCS that speaks HTTP. Errors are collected in `problems`, each with its key. */
export class SectionReader {
  readonly problems: Problem[] = []
  readonly #section: JsonObject
  readonly #name: string
  readonly #defaultPort: number

  constructor(section: JsonObject, name: string, defaultPort: number) {
    this.#section = section
    this.#name = name
    this.#defaultPort = defaultPort
  }

  /** Returns `null` for an unset value, which includes an empty text, 0 and false. */
  text(key: string): string | null {
    const value = this.#section[key]
    if (!isTruthy(value)) return null
    if (typeof value === 'object') {
      this.addProblem(key, `${textForm(value)} is not a text`)
      return null
    }
    return textForm(value)
  }

  texts(key: string): readonly string[] {
    const value: Json | undefined = this.#section[key]
    if (!isTruthy(value)) return []
    const items = Array.isArray(value) ? textItems(value) : textForm(value).split(',')
    return items.map((item) => item.trim()).filter((item) => item !== '')
  }

  tls(): TlsClientFiles {
    return {
      cacert: this.text('cacert') ?? this.text('ca_cert'),
      cert: this.text('cert'),
      key: this.text('key'),
      keyPassword: this.text('key_password'),
    }
  }

  protocol(key: string): 'http' | 'https' {
    const text = (this.text(key) ?? 'http').toLowerCase()
    if (text === 'http' || text === 'https') return text
    this.addProblem(key, `'${text}' is neither http nor https`)
    return 'http'
  }

  port(): number {
    const value = this.#section['port']
    if (!isTruthy(value)) return this.#defaultPort
    const port = parseInteger(value)
    if (port !== undefined && isPort(port)) return port
    this.addProblem('port', `'${textForm(value)}' is not a port number`)
    return this.#defaultPort
  }

  /** Reads a URL. A user name or password in it never appears in an error message. */
  url(key: string, defaultScheme = 'http'): ParsedUrl | null {
    const text = this.text(key)
    if (text === null) return null
    const withScheme = text.includes('://') ? text : `${defaultScheme}://${text}`
    const url = URL.canParse(withScheme) ? new URL(withScheme) : null
    if (!url || (url.protocol !== 'http:' && url.protocol !== 'https:') || url.hostname === '') {
      this.addProblem(key, `is not a URL of the form http[s]://host[:port]`)
      return null
    }
    const protocol = url.protocol === 'https:' ? 'https' : 'http'
    // `URL` hides an explicit port that is the scheme's default, so the original text is checked for that port.
    const implicit = protocol === 'https' ? 443 : 80
    const port = url.port || (new RegExp(`:${implicit}(/|$)`).test(withScheme) ? implicit : this.#defaultPort)
    return {
      endpoint: `${protocol}://${url.hostname}:${port}`,
      protocol,
      username: decodeURIComponent(url.username),
      password: decodeURIComponent(url.password),
    }
  }

  /** Reads a list, or a comma-separated text, of hosts as URLs without a path. */
  hosts(key: string, protocol: string, port: number): string[] {
    return this.texts(key).flatMap((item) =>
      this.#hostAndPort(key, item, port).map(
        ({ name, port }) => `${asksForTls(item) ? 'https' : protocol}://${name}:${port}`,
      ),
    )
  }

  host(protocol: 'http' | 'https', port: number): HostAddress | null {
    const text = this.text('host')
    const [parsed] = text === null ? [] : this.#hostAndPort('host', text.trim(), port)
    return parsed ? { protocol: asksForTls(text ?? '') ? 'https' : protocol, ...parsed } : null
  }

  /** Parses `host[:port]` into a list of one. The list is empty for an invalid text, which is recorded as a problem. */
  #hostAndPort(key: string, text: string, defaultPort: number): { readonly name: string; readonly port: number }[] {
    const bare = text.replace(/^https?:\/\//, '').replace(/\/$/, '')
    const bracketed = /^\[([^\]]+)\](?::(\d+))?$/.exec(bare)
    const withPort = bracketed ?? /^(.+):(\d+)$/.exec(bare)
    // A text with two or more colons and no brackets is an IPv6 address, whose last group is the port if one follows.
    const name = bracketed?.[1] ?? withPort?.[1] ?? bare
    const port = withPort?.[2] === undefined ? defaultPort : Number(withPort[2])
    const shown = name.includes(':') ? `[${name}]` : name
    if (!isPort(port) || !URL.canParse(`http://${shown}:${port}`)) {
      this.addProblem(key, `'${text}' is not of the form host[:port]`)
      return []
    }
    return [{ name: shown, port }]
  }

  /** Adds a problem with this key. */
  addProblem(key: string, message: string): void {
    this.problems.push({ severity: 'error', key: `${this.#name}.${key}`, message, file: null, line: null })
  }
}

function asksForTls(address: string): boolean {
  return address.trim().startsWith('https://')
}
