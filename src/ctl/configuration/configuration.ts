// The configuration of `matriarchctl` ("the tool"): where the DCS is, and how to log in to the REST API and to PostgreSQL. It may come from the local
// agent's file, whose password files the user may be unable to read. Such an unread secret is an error only for a command that uses it, so every
// value that may hold a secret is a getter.

import { type Json, type JsonObject, sectionOf } from '../../cluster/text/json.ts'
import { isTruthy, parseBool, textForm } from '../../cluster/text/values.ts'
import { readEnvironment } from '../../config/environment.ts'
import { type ConfigFiles, realFiles } from '../../config/files.ts'
import {
  asWritten,
  type LocalConfiguration,
  loadLocal,
  locate,
  printProblem,
  secretProblem,
} from '../../config/local.ts'
import { USER_KEYS } from '../../config/merged-document.ts'
import { storeConfig } from '../../config/sections/section-store.ts'
import { defaultUserOf } from '../../config/system-user.ts'
import type { Credentials, StoreConfig } from '../../config/types.ts'
import { TooLargeError } from '../../files/read.ts'
import { CtlError, UsageError } from '../errors.ts'
import type { CtlSettings, LocalMember } from '../session.ts'
import { withDcsUrl } from './dcs-url.ts'
import { type UnreadSecret, withUnreadSecrets } from './unread-secrets.ts'

/** How the tool calls REST servers (spec ctl.md 2.6). */
export interface RestAccess {
  readonly credentials: Credentials | null
  readonly insecure: boolean
  readonly cacert: string | null
  readonly certfile: string | null
  readonly keyfile: string | null
  readonly keyfilePassword: string | null
  /** The router checks a member's certificate against its CA, but not the name in it. With the router's file, the tool does the same. */
  readonly asRouter?: boolean
}

export interface CtlConfiguration extends CtlSettings {
  readonly namespace: string
  /** The `name` setting, which is only passed to the DCS client. Without it, the cluster's name is used. */
  readonly name: string | null
  readonly rest: RestAccess
  readonly store: StoreConfig
  /** Where the DCS was configured, so that an error can say why the tool looks there. */
  readonly storeOrigin: string
}

export interface ConfigurationRequest {
  /** The path from the command line or its variable. If it is `null`, the usual places are searched. */
  readonly configFile: string | null
  /** The value of `--dcs-url`, or `null` if it was not given. An empty text selects the default scheme, host and port. */
  readonly dcsUrl: string | null
  readonly observer?: string | null
  readonly insecure: boolean
  /** The name the tool was called by. */
  readonly program: string
  readonly env: Readonly<Record<string, string | undefined>>
  readonly platform: NodeJS.Platform
  readonly home: string
  readonly files?: ConfigFiles
}

/**
 * Finds and reads the configuration of the tool: a file or directory, `PATRONI_*` variables over it (spec ctl.md 2.1).
 * @throws {CtlError}
 */
export async function loadConfiguration(request: ConfigurationRequest): Promise<CtlConfiguration> {
  const { configFile, dcsUrl, env, files = realFiles } = request
  const environment = readEnvironment(env)
  const toolFile = defaultConfigFile(request)
  // If the user has named a file or a DCS in any way, the agent's file on this machine is not consulted. The tool's default file counts as named
  // unless it is known to be missing.
  const isSourceGiven =
    configFile !== null ||
    dcsUrl !== null ||
    environment.configuration !== null ||
    storeConfig(environment.document).kind !== null ||
    (await files.kind(toolFile).catch(() => 'other')) !== 'missing'
  const foundFile = isSourceGiven ? null : await findAgentFile(files, request.program)
  const path = configFile ?? foundFile ?? toolFile
  if (path !== toolFile && !(await isReadable(path, files))) throw notReadable(path)
  // An unreadable password file must not fail the loading.
  const loaded = await loadLocal({ path, environment, files, needsSecret: () => false })
  if (loaded.kind === 'broken') {
    const [problem] = loaded.problems
    throw new CtlError(problem ? printProblem(problem) : `${path} can not be understood`)
  }
  const withStore = (document: JsonObject): JsonObject => (dcsUrl === null ? document : withDcsUrl(document, dcsUrl))
  // `readable` lacks the secrets whose files could not be read. `withUnreadSecrets` adds a getter for each, which throws.
  const [readable, unread] = [withStore(loaded.local.document), unreadSecretsOf(loaded.local)]
  const config = settingsFrom(withUnreadSecrets(readable, unread), readable, request.insecure)
  return {
    ...config,
    ...observerOf(request),
    written: withStore(asWritten(loaded.local)),
    ...(unread.length > 0 && { partial: { readable, unread } }),
    foundFile,
    storeOrigin: dcsUrl === null ? originOf(loaded.local, config.store) : '--dcs-url',
  }
}

/** Lists the secrets whose files could not be read. Each has the path of the secret itself, such as `password` for `password_file`. */
function unreadSecretsOf(local: LocalConfiguration): readonly UnreadSecret[] {
  return (local.secrets?.findings ?? [])
    .filter(({ severity }) => severity === 'fatal')
    .map((finding) => ({
      path: finding.path
        .join('.')
        .replace(/_file$/, '')
        .split('.'),
      message: printProblem(secretProblem(local, finding)),
    }))
}

function observerOf({ observer = null }: ConfigurationRequest): Pick<CtlSettings, 'observerUrl'> {
  if (observer === null) return {}
  if (/^https?:\/\//.test(observer) && URL.canParse(observer)) return { observerUrl: observer }
  throw new UsageError('--observer needs a URL, such as http://db1:9008')
}

/** Names the file and line of the DCS section. */
function originOf(local: LocalConfiguration, { kind }: StoreConfig): string {
  if (kind === null) return 'no source'
  const { file, line } = locate(local, [kind])
  return line === null ? (file ?? 'no source') : `${file}:${line}`
}

function notReadable(path: string): CtlError {
  return new CtlError(
    `Provided config file ${path} not existing or no read rights. Check the -c/--config-file parameter`,
  )
}

/**
 * Extracts the tool's settings. Whatever holds a secret is a getter, because reading it from `document` throws if its file was not readable.
 * `readable` is the same configuration without such properties.
 */
function settingsFrom(
  document: JsonObject,
  readable: JsonObject,
  insecure: boolean,
): Omit<CtlConfiguration, 'storeOrigin' | 'foundFile' | 'written'> {
  const ctl = sectionOf(document, 'ctl')
  const restapi = sectionOf(document, 'restapi')
  return {
    scope: textOf(document['scope']),
    namespace: textOf(document['namespace']) ?? 'service',
    name: textOf(document['name']),
    agentUrls: agentUrls(document),
    citus: citusOf(sectionOf(document, 'citus')),
    document,
    member: memberOf(document),
    rest: {
      get credentials() {
        return credentialsOf(ctl) ?? credentialsOf(restapi)
      },
      insecure: insecure || (parseBool(ctl['insecure']) ?? false),
      cacert: textOf(ctl['cacert']) ?? textOf(restapi['cafile']),
      certfile: textOf(ctl['certfile']),
      keyfile: textOf(ctl['keyfile']),
      get keyfilePassword() {
        return textOf(ctl['keyfile_password'])
      },
    },
    store: {
      kind: storeOf(readable).kind,
      get section() {
        return storeOf(document).section
      },
    },
  }
}

function textOf(value: Json | undefined): string | null {
  return isTruthy(value) && typeof value !== 'object' ? textForm(value) : null
}

/**
 * Returns the REST URL of this file's agent, and guesses those of its Raft partners. The partners are agents too, and mostly use the same REST port
 * on another host.
 */
function agentUrls(document: JsonObject): readonly string[] {
  const restapi = sectionOf(document, 'restapi')
  const address = textOf(restapi['connect_address']) ?? textOf(restapi['listen'])
  if (address === null) return []
  const scheme = textOf(restapi['certfile']) === null ? 'http' : 'https'
  const port = /:(\d+)$/.exec(address)?.[1] ?? '8008'
  const partners = sectionOf(document, 'raft')['partner_addrs']
  const hosts = (Array.isArray(partners) ? partners.map(textForm) : []).map((one) => one.replace(/:\d+$/, ''))
  // A wildcard listen address is replaced by 127.0.0.1.
  const urls = [address.replace(/^(\*|0\.0\.0\.0|\[?::\]?)?(?=:\d+$|$)/, (host) => (host === '' ? '' : '127.0.0.1'))]
    .concat(hosts.map((host) => `${host}:${port}`))
    .map((one) => `${scheme}://${one}`)
  return [...new Set(urls)].filter((url) => URL.canParse(url))
}

/** Describes the local member if this is an agent's file, which has a `name` and a data directory. Otherwise it returns `null`. */
function memberOf(document: JsonObject): LocalMember | null {
  const postgresql = sectionOf(document, 'postgresql')
  const [name, dataDir] = [textOf(document['name']), textOf(postgresql['data_dir'])]
  if (name === null || dataDir === null) return null
  const authentication = sectionOf(postgresql, 'authentication')
  const [superuser, replication] = [sectionOf(authentication, 'superuser'), sectionOf(authentication, 'replication')]
  const replicationUser = textOf(replication['username'])
  const role = replicationUser === null ? null : withLogin({ user: replicationUser }, replication)
  const binDir = textOf(postgresql['bin_dir'])
  const user = textOf(superuser['username']) ?? defaultUserOf(dataDir)
  return withLogin({ name, dataDir, binDir, superuser: user, replication: role }, superuser)
}

/** Adds a role's password, and its keywords for TLS and authentication if it has any. */
function withLogin<T extends object>(fields: T, user: JsonObject): T & Pick<LocalMember, 'password' | 'security'> {
  // `sslpassword` is a secret, and reading it may throw, so only its presence is tested here.
  const keys = USER_KEYS.filter(
    (key) =>
      key !== 'username' && key !== 'password' && (key === 'sslpassword' ? key in user : textOf(user[key]) !== null),
  )
  const security = (): LocalMember['security'] =>
    Object.fromEntries(keys.flatMap((key) => (textOf(user[key]) === null ? [] : [[key, textForm(user[key] ?? null)]])))
  const login = {
    ...fields,
    get password() {
      return textOf(user['password'])
    },
  }
  return keys.length === 0 ? login : Object.defineProperty(login, 'security', { enumerable: true, get: security })
}

/** Both name and password are needed. A name cannot contain a colon, so the older form `auth` splits at the first one. */
function credentialsOf(section: JsonObject): Credentials | null {
  const { username, password } = sectionOf(section, 'authentication')
  if (isTruthy(username) && isTruthy(password)) return { username: textForm(username), password: textForm(password) }
  const raw = textOf(section['auth'])
  const colon = raw?.indexOf(':') ?? -1
  return raw !== null && colon >= 0 ? { username: raw.slice(0, colon), password: raw.slice(colon + 1) } : null
}

function citusOf({ group, database }: JsonObject): CtlSettings['citus'] {
  return typeof group === 'number' && Number.isInteger(group) && typeof database === 'string' && database !== ''
    ? { group, database }
    : null
}

/** Returns the DCS section as the tool uses it (spec ctl.md 2.4). Unlike in the agent, the top-level `namespace` overrides that of Kubernetes. */
function storeOf(document: JsonObject): StoreConfig {
  const { kind, section } = storeConfig(document)
  const { namespace } = document
  return { kind, section: kind === 'kubernetes' && namespace !== undefined ? { ...section, namespace } : section }
}

/** The usual paths of an agent's configuration file, which has all that this tool needs. */
const AGENT_FILES = ['/etc/matriarch/patroni.yml', '/etc/patroni/patroni.yml', '/etc/patroni.yml'] as const

interface Machine {
  readonly env: Readonly<Record<string, string | undefined>>
  readonly platform: NodeJS.Platform
  readonly home: string
}

/** Returns the path of the user's own configuration file (spec ctl.md 2.1). */
export function defaultConfigFile({ env, platform, home }: Machine): string {
  const folder =
    platform === 'darwin'
      ? `${home}/Library/Application Support`
      : platform === 'win32'
        ? (env['APPDATA'] ?? home)
        : env['XDG_CONFIG_HOME'] || `${home}/.config`
  return `${folder}/patroni/patronictl.yaml`
}

/**
 * Returns the agent's file on this machine, or `null` if there is none.
 * @throws {CtlError} if there is one that this user may not read
 */
async function findAgentFile(files: ConfigFiles, program: string): Promise<string | null> {
  for (const path of AGENT_FILES) {
    const kind = await files.kind(path).catch(() => 'missing' as const)
    if (kind !== 'file') continue
    if (!(await isReadable(path, files)))
      throw new CtlError(
        `${path} is there, but you may not read it: run this as the user of the agent (sudo -u postgres ${program} ...), or name another file with -c`,
      )
    return path
  }
  return null
}

export async function isReadable(path: string, files: ConfigFiles): Promise<boolean> {
  try {
    const kind = await files.kind(path)
    if (kind === 'file') await files.read(path)
    return kind === 'file' || kind === 'directory'
  } catch (error) {
    // Loading the file then names the limit.
    return error instanceof TooLargeError
  }
}
