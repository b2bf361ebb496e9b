import { invalidKeyword, requiresTls } from '../../cluster/connections/libpq-security.ts'
import { isObject } from '../../cluster/text/json.ts'
import { isTruthy, parseBool } from '../../cluster/text/values.ts'
import type { Section } from '../sections/section.ts'
import type { Config } from '../types.ts'

/**
 * A security setting that could not be enforced is fatal, unlike other invalid values. A certificate file that is merely unused is only logged as
 * an error, because templates often name such files whether or not TLS is on.
 */
export function checkSecurity(root: Section, { postgresql, store }: Pick<Config, 'postgresql' | 'store'>): void {
  checkRestapi(root.section('restapi'))
  checkCredentials(root.section('ctl'))
  reportIfUnused(root.section('ctl'), ['keyfile'], 'certfile')
  for (const name of ['superuser', 'replication', 'rewind'] as const)
    checkUser(root.section('postgresql').section('authentication').section(name), postgresql[name]?.options ?? {})
  if (store.kind !== null && store.kind !== 'raft' && store.kind !== 'kubernetes')
    checkStore(root.section(store.kind), store.kind)
}

function checkRestapi(restapi: Section): void {
  checkCredentials(restapi)
  for (const key of ['certfile', 'cafile', 'ciphers', 'verify_client']) mustBeText(restapi, key)
  const verifyClient = restapi.text('verify_client')?.toLowerCase()
  if ((verifyClient === 'optional' || verifyClient === 'required') && restapi.text('certfile') === null)
    restapi.fatal('verify_client', `is ${verifyClient}, which needs TLS: set restapi.certfile, or remove verify_client`)
  reportIfUnused(restapi, ['keyfile', 'ciphers'], 'certfile')
}

/** Credentials are either the section `authentication`, or the text `auth` in the form `username:password`. */
function checkCredentials(section: Section): void {
  const authentication = section.get('authentication')
  if (isTruthy(authentication)) {
    // An `authentication` section whose keys are all empty is no error. Templates write such sections when no authentication is wanted.
    const hasValues = !isObject(authentication) || Object.values(authentication).some(isTruthy)
    const user = section.section('authentication')
    if (hasValues && user.text('username') === null && user.text('password') === null)
      section.fatal('authentication', 'must be a dictionary with username and password')
  } else if (isTruthy(section.get('auth')) && !/^[^:]+:/.test(section.text('auth') ?? ''))
    section.fatal('auth', 'must have the form username:password')
}

/** Checks a PostgreSQL user's section. `keywords` are the libpq options that were read from it, such as `sslmode`. */
function checkUser(user: Section, keywords: Readonly<Record<string, string>>): void {
  for (const key of Object.keys(user.document)) mustBeText(user, key)
  const invalid = invalidKeyword(keywords)
  if (invalid) return user.fatal(invalid.keyword, `is '${keywords[invalid.keyword]}': ${invalid.reason}`)
  if (requiresTls(keywords)) return
  for (const key of ['sslrootcert', 'sslcrl', 'sslcrldir'])
    if (keywords[key]) user.error(key, 'protects nothing unless sslmode is require, verify-ca or verify-full')
}

function checkStore(section: Section, kind: string): void {
  reportIfUnused(section, ['key'], 'cert')
  const isZooKeeper = kind === 'zookeeper' || kind === 'exhibitor'
  const useSsl = section.get('use_ssl')
  if (isZooKeeper && isTruthy(useSsl) && parseBool(useSsl) === undefined)
    section.fatal('use_ssl', `is '${section.text('use_ssl')}': expected true or false`)
  // A URL may carry the credentials itself, so only without one must both be given.
  if (kind.startsWith('etcd') && section.text('url') === null && section.text('proxy') === null) {
    reportIfUnused(section, ['username'], 'password')
    reportIfUnused(section, ['password'], 'username')
  }
  const addresses = JSON.stringify(
    ['url', 'proxy', 'host', 'hosts', 'protocol', 'scheme'].map((key) => section.get(key)),
  )
  // With discovery by DNS, the SRV records decide whether TLS is used.
  const mayUseTls = isZooKeeper
    ? parseBool(useSsl) === true
    : /https/i.test(addresses) || ['srv', 'discovery_srv', 'srv_domain'].some((key) => section.text(key) !== null)
  if (mayUseTls) return
  const remedy = isZooKeeper ? 'use_ssl: true' : `${kind === 'consul' ? 'scheme' : 'protocol'}: https`
  for (const key of ['cacert', 'cert'])
    if (isTruthy(section.get(key))) section.error(key, `does not switch TLS on: set ${remedy}`)
}

function mustBeText(section: Section, key: string): void {
  const value = section.get(key)
  if (typeof value === 'object' && isTruthy(value)) section.fatal(key, 'must be a string')
}

/** Logs an error for each of `keys` that is set although the key `needed` is not. */
function reportIfUnused(section: Section, keys: readonly string[], needed: string): void {
  if (isTruthy(section.get(needed))) return
  for (const key of keys) if (isTruthy(section.get(key))) section.error(key, `has no effect without ${needed}`)
}
