import { isObject, type Json, type JsonObject } from '../cluster/text/json.ts'
import { parseBool, parseInteger, parseReal } from '../cluster/text/values.ts'
import { KEYS } from './keys/all.ts'
import type { VariableType } from './keys/key.ts'
import { parseYaml } from './yaml/yaml.ts'

/** The `PATRONI_*` variables of a process, parsed once at its start (spec configuration.md 4). */
export interface Environment {
  /** These settings are merged over the configuration file. */
  readonly document: JsonObject
  /** These settings do not create their section, and apply only if it exists. */
  readonly conditional: JsonObject
  /** Which variable each dotted key came from. */
  readonly origins: ReadonlyMap<string, string>
  /** The text of `PATRONI_CONFIGURATION`, which is a whole configuration for a process without a file. */
  readonly configuration: string | null
  /** The recognized variables. The agent removes them from its environment, so that no child process inherits a secret. */
  readonly consumed: readonly string[]
  /** One line for each unreadable variable that was left out. The lines never show a value. */
  readonly warnings: readonly string[]
}

interface Variable {
  readonly path: readonly string[]
  readonly type: VariableType
  readonly needsSection?: true
}

/** Variables with a meaning of their own (spec configuration.md 4.2), without the prefix. */
const NAMED_VARIABLES: ReadonlyMap<string, Variable> = new Map<string, Variable>([
  ...KEYS.flatMap(({ path, env }) =>
    env ? [[variableName(path), { path: path.split('.'), type: env }] as const] : [],
  ),
  // Patroni documents this name, but never read it.
  ['POSTGRESQL_BIN_IS_READY', { path: ['postgresql', 'bin_name', 'pg_isready'], type: 'text' }],
  ...[
    'etcd.username',
    'etcd.password',
    'etcd3.username',
    'etcd3.password',
    'consul.scheme',
    'etcd.password_file',
    'etcd3.password_file',
    'consul.token_file',
    'zookeeper.key_password_file',
  ].map((path) => [variableName(path), { path: path.split('.'), type: 'text', needsSection: true }] as const),
  ['RETRIABLE_HTTP_CODES', { path: ['kubernetes', 'retriable_http_codes'], type: 'list', needsSection: true }],
])

/** The older names of some variables (spec configuration.md 3.14). If both are set, the newer one wins. */
const LEGACY: Readonly<Record<string, string>> = {
  LOGLEVEL: 'LOG_LEVEL',
  LOGFORMAT: 'LOG_FORMAT',
  LOG_DATEFMT: 'LOG_DATEFORMAT',
}

/** Suffixes that are understood for any section name (spec configuration.md 4.3). */
const GENERIC_SUFFIXES: ReadonlyMap<string, VariableType> = new Map([
  ...types(
    'text',
    'HOST PROTOCOL SRV SRV_SUFFIX URL PROXY CACERT CERT KEY TOKEN DC CONSISTENCY SERVICE_CHECK_INTERVAL ' +
      'SERVICE_CHECK_TLS_SERVER_NAME NAMESPACE CONTEXT SCOPE_LABEL ROLE_LABEL POD_IP KEY_PASSWORD DATABASE ' +
      'LEADER_LABEL_VALUE FOLLOWER_LABEL_VALUE STANDBY_LEADER_LABEL_VALUE TMP_ROLE_LABEL GROUP',
  ),
  // Anything that reads as a boolean becomes one, because the text "false" would switch TLS on.
  ...types('flag or text', 'USE_SSL'),
  ...types('integer', 'PORT'),
  ...types('list', 'HOSTS PORTS CHECKS SERVICE_TAGS RETRIABLE_HTTP_CODES'),
  ...types('dictionary', 'LABELS SET_ACLS AUTH_DATA BOOTSTRAP_LABELS'),
  ...types('boolean', 'USE_PROXIES REGISTER_SERVICE USE_ENDPOINTS BYPASS_API_SERVICE VERIFY'),
])

const PREFIX = 'PATRONI_'

/** Parses the variables of a process. It is pure, so the caller must remove `consumed` from the process environment. */
export function readEnvironment(env: Readonly<Record<string, string | undefined>>): Environment {
  const document = new Tree()
  const conditional = new Tree()
  const origins = new Map<string, string>()
  const consumed: string[] = []
  const warnings: string[] = []
  let configuration: string | null = null

  for (const name of Object.keys(env).sort()) {
    const text = env[name]
    if (!name.startsWith(PREFIX) || text === undefined) continue
    const unprefixed = name.slice(PREFIX.length)
    if (unprefixed === 'CONFIGURATION') {
      configuration = text === '' ? null : text
      consumed.push(name)
      continue
    }
    const modernName = LEGACY[unprefixed]
    const named = NAMED_VARIABLES.get(modernName ?? unprefixed)
    const found = named ?? genericVariable(unprefixed)
    if (!found) continue
    // A `_FILE` variable stays in the environment: the path of a secret is no secret, and a callback may read the same variable.
    if (!name.endsWith('_FILE')) consumed.push(name)
    const superseded = modernName !== undefined && Boolean(env[PREFIX + modernName])
    // An old name is ignored if its new name is set. An empty variable counts as unset if it is one of `NAMED_VARIABLES`.
    if (superseded || (named && text === '')) continue
    const value = parseVariable(text, found.type)
    if (value.kind === 'unreadable') warnings.push(`${name}: ${value.message}`)
    if (value.kind !== 'value') continue
    const target = found.needsSection ? conditional : document
    target.set(found.path, value.value)
    origins.set(found.path.join('.'), name)
  }
  return { document: document.value(), conditional: conditional.value(), origins, configuration, consumed, warnings }
}

/** The variable that sets a dotted key, or `null`. */
export function variableFor(key: string): string | null {
  const named = [...NAMED_VARIABLES].find(([, { path }]) => path.join('.') === key)
  if (named) return PREFIX + named[0]
  const [section = '', name = '', ...deeper] = key.split('.')
  const generic = `${section}_${name}`.toUpperCase()
  return deeper.length === 0 && genericVariable(generic)?.path.join('.') === key ? PREFIX + generic : null
}

/** Reads a name as `SECTION_SUFFIX`, such as `ETCD3_HOSTS` for `etcd3.hosts`; `undefined`: the suffix is not a generic one. */
function genericVariable(unprefixed: string): Variable | undefined {
  const cut = unprefixed.indexOf('_')
  if (cut <= 0) return undefined
  const suffix = unprefixed.slice(cut + 1)
  const section = unprefixed.slice(0, cut).toLowerCase()
  const type = GENERIC_SUFFIXES.get(suffix)
  // The generic suffixes do not apply to `citus`, whose variables are all listed in `NAMED_VARIABLES`.
  return type && section !== 'citus' ? { path: [section, suffix.toLowerCase()], type } : undefined
}

/** A `dropped` value, such as an invalid number, is ignored silently. An `unreadable` one is ignored with a warning. */
type Parsed =
  | { readonly kind: 'value'; readonly value: Json }
  | { readonly kind: 'dropped' }
  | { readonly kind: 'unreadable'; readonly message: string }

function parseVariable(text: string, type: VariableType): Parsed {
  const given = (value: Json | undefined): Parsed =>
    value === undefined ? { kind: 'dropped' } : { kind: 'value', value }
  switch (type) {
    case 'text':
      return given(text)
    case 'integer':
      return given(parseInteger(text))
    case 'real':
      return given(parseReal(text))
    case 'boolean':
      return given(parseBool(text))
    case 'number or text':
      return given(parseInteger(text) ?? text)
    case 'flag or text':
      return given(parseBool(text) ?? text)
    // A log format is either a text with fields such as `%(message)s`, or a list of fields.
    case 'format':
      return /%\(\w+\)/.test(text) ? given(text) : parseCollection(text, 'list')
    case 'list':
    case 'dictionary':
      return parseCollection(text, type)
  }
}

/** Lists and mappings may be written without their outer brackets. */
function parseCollection(text: string, type: 'list' | 'dictionary'): Parsed {
  const trimmed = text.trim()
  if (trimmed === '') return { kind: 'dropped' }
  const lacksBrackets = type === 'list' ? !trimmed.startsWith('-') && !trimmed.includes('[') : !trimmed.startsWith('{')
  const wrapped = type === 'list' ? `[${trimmed}]` : `{${trimmed}}`
  const yaml = parseYaml(lacksBrackets ? wrapped : trimmed)
  if (yaml.kind === 'error')
    return {
      kind: 'unreadable',
      message: `Exception when parsing ${type === 'list' ? 'list' : 'dict'}: ${yaml.message}`,
    }
  return yaml.value === null ? { kind: 'dropped' } : { kind: 'value', value: yaml.value }
}

/** Adds the variables that never create their section to those sections that `document` already has. The variables override its values. */
export function addConditional(document: JsonObject, conditional: JsonObject): JsonObject {
  const additions = Object.entries(conditional).flatMap(([section, extra]) => {
    const present = document[section]
    return isObject(present) && isObject(extra) ? [[section, { ...present, ...extra }] as const] : []
  })
  return additions.length === 0 ? document : { ...document, ...Object.fromEntries(additions) }
}

/** A builder for a nested document. */
class Tree {
  readonly #entries = new Map<string, Json | Tree>()

  set(path: readonly string[], value: Json): void {
    const [key = '', ...rest] = path
    if (rest.length === 0) {
      this.#entries.set(key, value)
      return
    }
    const next = this.#entries.get(key)
    const branch = next instanceof Tree ? next : new Tree()
    this.#entries.set(key, branch)
    branch.set(rest, value)
  }

  value(): JsonObject {
    return Object.fromEntries(
      Array.from(this.#entries, ([key, value]) => [key, value instanceof Tree ? value.value() : value]),
    )
  }
}

/** The variable for a dotted key, without the prefix. `postgresql.authentication.superuser.username` becomes `SUPERUSER_USERNAME`. */
function variableName(path: string): string {
  const shortPath = path.replace(/(?:^postgresql\.)?authentication\./, '').replace('bin_name', 'bin')
  return shortPath.replaceAll('.', '_').toUpperCase()
}

function types(type: VariableType, suffixes: string): (readonly [string, VariableType])[] {
  return suffixes.split(' ').map((suffix) => [suffix, type])
}
