import type { Json } from '../../cluster/text/json.ts'
import { CLUSTER_KEYS } from './cluster.ts'
import type { Key } from './key.ts'
import { MEMBER_KEYS } from './member.ts'
import { BOOTSTRAP_KEYS, POSTGRESQL_KEYS } from './postgresql.ts'
import { REST_KEYS } from './rest.ts'
import { STORE_KEYS } from './stores.ts'

const hasFileVariant = ({ path }: Key): boolean => /(password|\.token)$/.test(path)

/** The keys that may have a secret. None of them is a part of the dynamic configuration. */
const CONNECTION_KEYS = [...STORE_KEYS, ...REST_KEYS, ...POSTGRESQL_KEYS]

/** The secrets that can be read from a file, which the same key with `_file` names. */
export const SECRET_PATHS: readonly (readonly string[])[] = [
  ...CONNECTION_KEYS.filter(hasFileVariant).map(({ path }) => path.split('.')),
  ['zookeeper', 'auth_data', 'digest'],
]

function fileKeyOf(secret: Key): Key {
  return {
    ...secret,
    path: `${secret.path}_file`,
    meaning: `A [file](security.md#passwords-in-files) that holds \`${secret.path.split('.').at(-1)}\`.`,
    defaultText: undefined,
    rule: secret.rule && { check: secret.rule.check },
  }
}

/** Every known key, in the order of the reference page. */
export const KEYS: readonly Key[] = [
  ...MEMBER_KEYS,
  ...CONNECTION_KEYS.flatMap((key) => (hasFileVariant(key) ? [key, fileKeyOf(key)] : [key])),
  ...BOOTSTRAP_KEYS,
  ...CLUSTER_KEYS,
]

/** The path under which the table has the keys of the dynamic configuration. */
export const DYNAMIC = 'bootstrap.dcs'

const DEFAULTS = new Map(KEYS.map((key) => [key.path, key.default]))

export function defaultOf(path: string): Json | undefined {
  return DEFAULTS.get(path)
}

/** Returns the names directly below a section, without placeholders such as `<name>`. */
export function keysBelow(section: string): ReadonlySet<string> {
  const lead = section === '' ? '' : `${section}.`
  const names = KEYS.filter(({ path }) => path.startsWith(lead)).map(
    ({ path }) => path.slice(lead.length).split('.')[0] ?? '',
  )
  return new Set(names.filter((name) => !name.startsWith('<')))
}

const SECRET_NAME = /^(password|keyfile_password|key_password|token|sslpassword|auth|auth_data)$/

/** Whether the value at this path must not be shown. That holds in any section, known or not. */
export function isSecretPath(path: readonly string[]): boolean {
  return path.some((name) => SECRET_NAME.test(name))
}
