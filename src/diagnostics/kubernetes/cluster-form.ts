import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'

/** What the form of `kubectl matriarch ui` asks for, as it was typed. A ticked box is `on`. */
export type ClusterForm = Readonly<Record<keyof typeof FORM_FIELDS, string>>

interface FormField {
  readonly label: string
  readonly initial: string
  readonly pattern: RegExp
  readonly expected: string
}

const SIZE = { pattern: /^[1-9]\d{0,5}[MGT]i$/, expected: 'a size such as 512Mi or 10Gi' }
const SQL_NAME = { pattern: /^[a-z][a-z0-9_]{0,62}$/, expected: 'lower-case letters, digits and "_"' }
const BOX = { pattern: /^(on)?$/, expected: '"on" or nothing' }

export const POSTGRESQL_VERSIONS = ['18', '17', '16', '15', '14'] as const

export const FORM_FIELDS = {
  name: {
    label: 'Name',
    initial: '',
    pattern: /^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$/,
    expected: 'up to 52 lower-case letters, digits and "-"',
  },
  version: {
    label: 'PostgreSQL version',
    initial: '17',
    pattern: /^1[4-8]$/,
    expected: 'a major version from 14 to 18',
  },
  instances: { label: 'Instances', initial: '3', pattern: /^[1-9]\d?$/, expected: 'a number from 1 to 99' },
  volume: { label: 'Volume size', initial: '10Gi', ...SIZE },
  storageClass: {
    label: 'Storage class (optional)',
    initial: '',
    pattern: /^([a-z0-9][-.a-z0-9]{0,252})?$/,
    expected: 'the name of a StorageClass',
  },
  cpu: {
    label: 'CPU request',
    initial: '500m',
    pattern: /^([1-9]\d{0,2}|[1-9]\d{0,5}m)$/,
    expected: 'an amount such as 500m or 2',
  },
  memory: { label: 'Memory', initial: '1Gi', ...SIZE },
  database: { label: 'Database', initial: 'app', ...SQL_NAME },
  owner: { label: 'Owner role', initial: 'app', ...SQL_NAME },
  synchronous: { label: 'Synchronous replication', initial: '', ...BOX },
  pooler: { label: 'Connection pooler (PgBouncer)', initial: '', ...BOX },
} as const satisfies Record<string, FormField>

const KEYS = Object.keys(FORM_FIELDS) as (keyof ClusterForm)[]

/** What is missing has its initial value. */
export function readForm(document: Json | undefined): ClusterForm {
  const given = isObject(document) ? document : {}
  const textOf = (key: keyof ClusterForm): string => {
    const value = given[key] ?? FORM_FIELDS[key].initial
    return typeof value === 'string' ? value : JSON.stringify(value)
  }
  return Object.fromEntries(KEYS.map((key) => [key, textOf(key)])) as ClusterForm
}

/** By field; empty: the form can be sent. */
export function formProblems(form: ClusterForm): ReadonlyMap<keyof ClusterForm, string> {
  const wrong = KEYS.filter((key) => !FORM_FIELDS[key].pattern.test(form[key]))
  return new Map(
    wrong.map((key) => [
      key,
      `${FORM_FIELDS[key].label} is "${form[key].slice(0, 80)}": expected ${FORM_FIELDS[key].expected}`,
    ]),
  )
}

/** @param namespace `null`: that of kubectl */
export function manifestOf(form: ClusterForm, namespace: string | null): JsonObject {
  const { name, version, instances, volume, storageClass, cpu, memory, database, owner } = form
  return {
    apiVersion: 'acid.zalan.do/v1',
    kind: 'postgresql',
    metadata: { name, ...(namespace === null ? {} : { namespace }) },
    spec: {
      numberOfInstances: /^\d+$/.test(instances) ? Number(instances) : instances,
      postgresql: { version },
      volume: { size: volume, ...(storageClass === '' ? {} : { storageClass }) },
      resources: { requests: { cpu, memory }, limits: { memory } },
      users: { [owner]: [] },
      databases: { [database]: owner },
      ...(form.synchronous === 'on' ? { patroni: { synchronous_mode: true } } : {}),
      ...(form.pooler === 'on' ? { enableConnectionPooler: true } : {}),
    },
  }
}

/** YAML for nested maps, to be copied into a file. Anything else is written as JSON, which is YAML too. */
export function manifestText(map: JsonObject, indent = ''): string {
  return Object.entries(map)
    .map(
      ([key, value]) =>
        `${indent}${scalar(key)}:${isObject(value) ? `\n${manifestText(value, `${indent}  `)}` : ` ${scalar(value)}\n`}`,
    )
    .join('')
}

/** kubectl reads YAML 1.1, in which a database named `on` or `no` would be a boolean. */
function scalar(value: Json): string {
  const isPlain = typeof value === 'string' && /^([a-z][\w./-]*|\d+(m|[MGT]i))$/i.test(value)
  return isPlain && !/^(y|n|yes|no|on|off|true|false|null)$/i.test(value) ? value : JSON.stringify(value)
}
