import { isObject, type Json, type JsonObject } from '../../../src/cluster/text/json.ts'
import { variableFor } from '../../../src/config/environment.ts'
import { DYNAMIC, KEYS } from '../../../src/config/keys/all.ts'
import type { Change, Key } from '../../../src/config/keys/key.ts'
import { isState } from '../../../src/config/stored-state.ts'
import { configurationSchema } from '../../../src/config/validation/schema.ts'
import { code, table } from './markdown.ts'

const USERS = 'postgresql.authentication'

/** Each chapter has a title, the section whose keys it lists, and an introduction. */
const CHAPTERS: readonly (readonly [title: string, section: string, about: string])[] = [
  [
    'Dynamic configuration',
    DYNAMIC,
    'It is in the DCS, and the same for all members: use `matriarchctl edit-config`, or `bootstrap.dcs` for a new cluster. ' +
      'The parameters of PostgreSQL that are named here count only here.',
  ],
  ['Top of the file', '', ''],
  [
    'postgresql',
    'postgresql',
    'All but the addresses, directories, `pgpass` and [`authentication`](#postgresqlauthentication) may also stand under ' +
      '`postgresql` of the dynamic configuration, and then hold for all members where their files say nothing.',
  ],
  [USERS, USERS, '`<user>` is `superuser`, `replication` or `rewind`. Those keys are as in libpq.'],
  ['restapi', 'restapi', ''],
  ['ctl', 'ctl', 'How this member and `matriarchctl` call the members.'],
  ['bootstrap', 'bootstrap', 'Without this section a member never bootstraps a cluster: it waits for one.'],
  ['log', 'log', ''],
  ['tags', 'tags', ''],
  ['watchdog', 'watchdog', ''],
  ['fence', 'fence', 'See [the lease guard](failover-timing.md#the-lease-guard).'],
  ['journal', 'journal', 'See [the journal](troubleshooting.md#why-it-happened).'],
  ['citus', 'citus', 'See [Citus](cdc.md#citus).'],
  ['raft', 'raft', 'See [the built-in Raft](choose-dcs.md#built-in-raft).'],
  [
    'etcd3',
    'etcd3',
    'See [etcd](choose-dcs.md#etcd). For its API of version 2, the section `etcd` has the same keys, with `PATRONI_ETCD_` variables.',
  ],
  ['consul', 'consul', 'See [Consul](choose-dcs.md#consul).'],
  ['kubernetes', 'kubernetes', 'See [Kubernetes](choose-dcs.md#kubernetes).'],
  ['zookeeper', 'zookeeper', 'See [ZooKeeper](choose-dcs.md#zookeeper).'],
  ['exhibitor', 'exhibitor', 'All keys of `zookeeper` but its `hosts` count here too.'],
]

const ONLY_REPEATS = 'As in the file, for all members.'
const pathsOfKeys = new Set(KEYS.map(({ path }) => path))
const isStateKey = ({ path }: Key): boolean =>
  path.startsWith(`${DYNAMIC}.`) && isState(path.slice(DYNAMIC.length + 1).split('.'))

/** Whether another row, or a chapter's introduction, already says all about this key. */
function isRepeated({ path, meaning }: Key): boolean {
  if (path.startsWith('etcd.')) return pathsOfKeys.has(path.replace('etcd', 'etcd3'))
  return meaning === ONLY_REPEATS || (isOfEveryUser(path) && !path.startsWith(`${USERS}.superuser.`))
}

/** Only the name and the password differ between the users. */
const isOfEveryUser = (path: string): boolean =>
  path.startsWith(`${USERS}.`) && !/\.(username|password|password_file)$/.test(path)

/** The reference as Markdown: one table for each section. */
export function configurationReference(): string {
  const schema = configurationSchema()
  const shown = KEYS.filter((key) => !isStateKey(key) && !isRepeated(key))
  const chapters = CHAPTERS.map(([title, section, about]) => {
    const keys = shown.filter(({ path }) => chapterOf(path) === section)
    const usual = usualChange(keys)
    const needs = section === DYNAMIC ? 'A change applies at once.' : NEEDS[usual]
    const rows = families(keys).map((family) => familyRow(family, (key) => row(key, section, usual, schema)))
    return `### ${title}\n\n${`${about} ${needs}`.trim()}\n\n${table(['Key', 'Type', 'Default', 'Variable', 'Meaning'], rows)}`
  })
  return [...chapters, stateChapter()].join('\n')
}

function stateChapter(): string {
  const names = KEYS.filter(isStateKey).map(({ path }) => {
    const [first = '', second] = path.slice(DYNAMIC.length + 1).split('.')
    return code(isState([first]) ? first : `${first}.${second}`)
  })
  return `### State

The programs keep their own state in the dynamic configuration: ${[...new Set(names)].join(', ')}.
\`PUT /config\`, \`edit-config\` and the operator neither erase it nor take it from a saved copy. State inside \`standby_cluster\` and \`backup\` ends with its section. To change or remove such a key on purpose, use \`edit-config --set KEY=VALUE\` or \`--set KEY=null\`.
`
}

function chapterOf(path: string): string {
  const sections = CHAPTERS.map(([, section]) => section).filter((section) => path.startsWith(`${section}.`))
  return sections.sort((a, b) => b.length - a.length)[0] ?? ''
}

const NEEDS: Readonly<Record<Change, string>> = {
  reload: 'A change needs a reload.',
  PostgreSQL: 'A change needs a restart of PostgreSQL.',
  agent: 'A change needs a restart of the agent.',
  'new cluster': 'It counts only for a new cluster.',
}

/** The mark of a row that needs something else than its chapter says. */
const MARKS: Readonly<Record<Change, string>> = {
  reload: '*Reload.*',
  PostgreSQL: '*Restart PostgreSQL.*',
  agent: '*Restart the agent.*',
  'new cluster': '*Only for a new cluster.*',
}

function usualChange(keys: readonly Key[]): Change {
  const count = (wanted: Change): number => keys.filter(({ change }) => change === wanted).length
  return keys.map(({ change }) => change).sort((a, b) => count(b) - count(a))[0] ?? 'reload'
}

/** Keys that share a row. `$1` in the meaning is the first group of the pattern, which is the same for all of them. */
const FAMILIES: readonly (readonly [pattern: RegExp, meaning: string])[] = [
  [
    /^postgresql\.(parameters)_(?:primary|replica|standby_leader)$/,
    'They override `$1` while this member has that role.',
  ],
  [
    /^postgresql\.(pg_hba|pg_hosts|pg_ident)_(?:primary|replica|standby_leader)$/,
    'The lines of $1.conf while this member has that role.',
  ],
  [/^postgresql\.(bin_name)\.\w+$/, 'Another name of that program.'],
  [/^(raft)\.\w+_(?:timeout|period|time)$/, 'Validated and ignored: Raft timing is fixed.'],
]

const sharedMeaning = ({ path }: Key): string | undefined =>
  FAMILIES.filter(([pattern]) => pattern.test(path)).map(([pattern, meaning]) => path.replace(pattern, meaning))[0]

/** Groups the keys by row. A secret shares one with the key that names its file. */
function families(keys: readonly Key[]): readonly (readonly Key[])[] {
  const familyOf = (key: Key): string => sharedMeaning(key) ?? key.path.replace(/_file$/, '')
  return [...new Set(keys.map(familyOf))].map((family) => keys.filter((key) => familyOf(key) === family))
}

function familyRow(keys: readonly Key[], rowOf: (key: Key) => readonly string[]): readonly string[] {
  const rows = keys.map(rowOf)
  const all = (column: number): string => rows.flatMap((cells) => cells[column] || []).join(', ')
  const [, type = '', fallback = '', , meaning = ''] = rows[0] ?? []
  const shared = keys.map(sharedMeaning)[0]
  return [all(0), type, shared ? '' : fallback, all(3), shared ?? meaning]
}

function row(key: Key, section: string, usual: Change, schema: JsonObject): readonly string[] {
  const name = section === '' ? key.path : key.path.slice(section.length + 1)
  const variable = section === DYNAMIC ? null : variableFor(key.path)
  const forAnyUser = (text: string): string =>
    isOfEveryUser(key.path) ? text.replace('superuser', '<user>').replace('SUPERUSER', '<USER>') : text
  const meaning = key.meaning.replace(/^As in libpq: (.)/, (_, first: string) => first.toUpperCase())
  return [
    code(forAnyUser(name)),
    typeOf(key, schema),
    defaultOf(key, schema),
    variable === null ? '' : code(forAnyUser(variable)),
    key.change === usual ? meaning : `${meaning} ${MARKS[key.change]}`,
  ]
}

function defaultOf({ default: value, defaultText, path }: Key, schema: JsonObject): string {
  if (defaultText !== undefined) return defaultText
  // YAML 1.1 reads `off` as false, so the default is shown as `off`, the way that users write it.
  if (value === false && wordsOf(schemaAt(schema, path.split('.'))).includes('off')) return code('off')
  if (value !== undefined) return typeof value === 'string' ? code(value) : code(JSON.stringify(value))
  return isRequired(path.split('.'), schema) ? 'must be set' : ''
}

/** A key is required only if all mappings around it are too. The keys of an optional section are required where that section is used. */
function isRequired(path: readonly string[], schema: JsonObject): boolean {
  return path.every((key, i) => {
    const required = schemaAt(schema, path.slice(0, i))['required']
    return (Array.isArray(required) && required.includes(key)) || (i === 0 && OPTIONAL_SECTIONS.includes(key))
  })
}

const OPTIONAL_SECTIONS = ['raft', 'exhibitor', 'kubernetes', 'zookeeper', 'consul', 'citus']

function typeOf(key: Key, schema: JsonObject): string {
  const found = key.path.includes('<') ? (key.schema ?? {}) : schemaAt(schema, key.path.split('.'))
  return typeText(found, key.default)
}

function schemaAt(schema: JsonObject, path: readonly string[]): JsonObject {
  return path.reduce<JsonObject>((inner, key) => object(object(inner['properties'])[key]), schema)
}

const object = (value: Json | undefined): JsonObject => (isObject(value) ? value : {})
const WORDS: Readonly<Record<string, string>> = { string: 'text', object: 'mapping', array: 'list', integer: 'integer' }

function typeText(schema: JsonObject, fallback: Json | undefined): string {
  const words = wordsOf(schema)
  if (words.length > 0) return words.map(code).join(', ')
  const options = schema['anyOf']
  if (Array.isArray(options) && !('properties' in schema))
    return [...new Set(options.map((option) => typeText(object(option), undefined)))].join(' or ')
  const types = [schema['type'] ?? []].flat().map(String)
  // The schema also accepts a number that is written as a string, but the reference shows only the intended type.
  if (types.includes('number') || (types.includes('integer') && typeof fallback === 'number'))
    return `${types.includes('integer') ? 'integer' : 'number'}${rangeText(schema)}`
  const names = types.map((type) => WORDS[type] ?? type)
  return `${names.join(' or ') || 'any'}${rangeText(schema)}`
}

function wordsOf(schema: JsonObject): readonly string[] {
  const words = schema['enum'] ?? schema['examples']
  return Array.isArray(words) ? words.filter((word) => typeof word === 'string') : []
}

function rangeText({ minimum, maximum }: JsonObject): string {
  if (typeof minimum !== 'number') return ''
  return typeof maximum === 'number' && maximum < 2_147_483_647 ? `, ${minimum} to ${maximum}` : ` from ${minimum}`
}
