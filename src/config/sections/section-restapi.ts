import { isTruthy, parseBool } from '../../cluster/text/values.ts'
import type { Credentials, CtlConfig, RestapiConfig } from '../types.ts'
import type { Section } from './section.ts'

/** Section `restapi` (spec configuration.md 3.3). */
export function restapiConfig(restapi: Section): RestapiConfig {
  const listen = restapi.required('listen')
  if (listen !== '' && !/:\d+$/.test(listen))
    restapi.fatal('listen', `Invalid "restapi" config: expected <HOST>:<PORT> for "listen", but got "${listen}"`)
  return {
    listen,
    connectAddress: restapi.address('connect_address') ?? listen,
    authentication: credentials(restapi),
    routers: user(restapi.section('routers')),
    certfile: restapi.text('certfile'),
    keyfile: restapi.text('keyfile'),
    keyfilePassword: restapi.text('keyfile_password'),
    cafile: restapi.text('cafile'),
    ciphers: restapi.text('ciphers'),
    verifyClient: verifyClient(restapi),
    allowlist: allowlist(restapi),
    allowlistIncludeMembers: restapi.flag('allowlist_include_members'),
    httpExtraHeaders: restapi.textMap('http_extra_headers'),
    httpsExtraHeaders: restapi.textMap('https_extra_headers'),
    requestQueueSize: restapi.integer('request_queue_size'),
    serverTokens: serverTokens(restapi),
  }
}

/** Section `ctl` (spec configuration.md 3.4). Its credentials and its CA default to those of `restapi`. */
export function ctlConfig(ctl: Section, restapi: Section): CtlConfig {
  return {
    authentication: credentials(ctl) ?? credentials(restapi),
    insecure: parseBool(ctl.get('insecure')) === true,
    cacert: ctl.text('cacert') ?? restapi.text('cafile'),
    certfile: ctl.text('certfile'),
    keyfile: ctl.text('keyfile'),
    keyfilePassword: ctl.text('keyfile_password'),
  }
}

/** Reads `authentication.username` and `authentication.password`, or else the older `auth: user:password`. */
function credentials(section: Section): Credentials | null {
  const authentication = section.section('authentication')
  if (authentication.text('username') !== null || authentication.text('password') !== null) return user(authentication)
  const [username = '', ...rest] = section.text('auth')?.split(':') ?? []
  return username !== '' && rest.length > 0 ? { username, password: rest.join(':') } : null
}

/** Reads `username` and `password` of a section. The result is `null` without both, and it is a fatal problem to give only one. */
function user(section: Section): Credentials | null {
  const username = section.text('username')
  const password = section.text('password')
  if (username !== null && password !== null) return { username, password }
  if (username !== null || password !== null)
    section.fatal(username === null ? 'username' : 'password', 'is not defined.')
  return null
}

/** Any spelling of false, such as `off`, means `none`. */
function verifyClient(restapi: Section): RestapiConfig['verifyClient'] {
  const value = restapi.textOrDefault('verify_client').toLowerCase()
  if (value === 'none' || value === 'optional' || value === 'required') return value
  if (parseBool(value) !== false)
    restapi.fatal(
      'verify_client',
      `Bad value in the "restapi.verify_client": ${value}; expected none, optional or required`,
    )
  return 'none'
}

function serverTokens(restapi: Section): RestapiConfig['serverTokens'] {
  const value = restapi.textOrDefault('server_tokens').toLowerCase()
  if (value === 'original' || value === 'minimal' || value === 'productonly') return value
  restapi.warning('server_tokens', 'is not one of original, minimal, productonly; using original')
  return 'original'
}

function allowlist(restapi: Section): readonly string[] {
  const value = restapi.get('allowlist')
  if (!isTruthy(value)) return []
  if (Array.isArray(value)) return restapi.list('allowlist') ?? []
  if (typeof value === 'string') return value.split(',').map((entry) => entry.trim())
  restapi.fatal('allowlist', 'must be a list of hosts, addresses and networks')
  return []
}
