import { joinHostPort } from '../cluster/text/host-port.ts'
import { isObject, type Json, type JsonObject } from '../cluster/text/json.ts'
import { textForm } from '../cluster/text/values.ts'
import { addConditional, readEnvironment } from '../config/environment.ts'
import { printYaml } from '../config/yaml/yaml-print.ts'
import { backupSettings } from './backups/settings.ts'
import { readCertificates, type WrittenFile } from './certificates.ts'
import { firstSettings, initdbOptions } from './cluster.ts'
import { withImageDefaults, withoutSpiloLibraries } from './completed.ts'
import { parseCrontab } from './cron/table.ts'
import type { ImageFacts, Places } from './facts.ts'
import { firstStatements } from './first-database.ts'
import { readHumanLogin } from './human-login.ts'
import { readOrigin } from './origin.ts'
import { chosenMajor, serverSection } from './server.ts'
import { storeSection } from './store.ts'
import { passwordKeys, readUsers } from './users.ts'
import { type Environment, Variables } from './variables.ts'
import { aboutOlderBackups, unusedVariablesNote } from './without-effect.ts'

export type ImageConfiguration =
  | {
      readonly kind: 'files'
      /** The agent's configuration, which is also among `files`. */
      readonly document: JsonObject
      /** Only the container's user may read these files. */
      readonly files: readonly WrittenFile[]
      /** These are the entries of `files` that hold the backup repository's keys. */
      readonly backupFiles: readonly WrittenFile[]
      /** The image creates these self-signed certificates unless they exist. */
      readonly certificates: readonly { readonly certificate: string; readonly key: string }[]
      readonly folders: readonly string[]
      readonly notes: readonly string[]
    }
  /** One line for each variable that cannot be used. */
  | { readonly kind: 'refused'; readonly problems: readonly string[] }

/** This callback labels the pod. The agent does that itself only with Kubernetes as the DCS. */
const LABEL_POD = '/usr/lib/matriarch/node/node /usr/lib/matriarch-image/label-pod.cjs'

/**
 * Builds a member's configuration files from the variables of its container, which docs/image.md lists. They follow those of Spilo, Zalando's
 * PostgreSQL image. The configuration that the user supplies as YAML or in `PATRONI_*` variables overrides the generated one.
 */
export function imageConfiguration(env: Environment, facts: ImageFacts): ImageConfiguration {
  const variables = new Variables(env)
  const places = readPlaces(variables)
  const scope = variables.word('SCOPE') ?? 'dummy'
  const yamlVariable = variables.mapping('SPILO_CONFIGURATION') ?? variables.mapping('PATRONI_CONFIGURATION') ?? {}
  const patroniVariables = readEnvironment(env)
  variables.problems.push(...patroniVariables.warnings)
  // The `conditional` variables only add to a section that other `PATRONI_*` variables have created.
  const userConfig = merged(yamlVariable, addConditional(patroniVariables.document, patroniVariables.conditional))

  const users = readUsers(variables, userConfig)
  const major = chosenMajor(variables, facts, userConfig)
  const certificates = readCertificates(variables, places, 'SSL')
  const restCertificates = readCertificates(variables, places, 'SSL_RESTAPI')
  const backups = backupSettings(variables, { facts, places, major }, scope)
  // The origin is where the first data come from, if not from initdb: a clone, or the source of a standby cluster.
  const origin = readOrigin(variables, { facts, places, major }, { scope, archive: backups })
  const login = readHumanLogin(variables, { facts, places, major })
  const hasCron = facts.libraries[major]?.includes('pg_cron') ?? false
  const statements = `${places.run}/first-database.sql`
  const apiPort = variables.integer('APIPORT', [1, 65535]) ?? 8008
  const store = storeSection(variables, facts, places)
  const needsPodLabel = variables.text('KUBERNETES_SERVICE_HOST') !== null && !('kubernetes' in store)
  const callback = variables.text('CALLBACK_SCRIPT') ?? (needsPodLabel ? LABEL_POD : null)
  const routerPassword = passwordKeys(variables, 'RESTAPI_ROUTER_PASSWORD')
  const namespace = variables.text('NAMESPACE')

  const document: JsonObject = {
    scope,
    name: facts.hostName,
    ...(namespace && namespace !== 'default' ? { namespace } : {}),
    ...store,
    restapi: {
      listen: `*:${apiPort}`,
      connect_address: variables.text('RESTAPI_CONNECT_ADDRESS') ?? joinHostPort(facts.address, String(apiPort)),
      ...(restCertificates.isSelfSigned
        ? {}
        : { certfile: restCertificates.certificate, keyfile: restCertificates.key }),
      ...(Object.keys(routerPassword).length > 0 ? { routers: { username: 'router', ...routerPassword } } : {}),
      ...(restCertificates.caFile ? { cafile: restCertificates.caFile } : {}),
    },
    bootstrap: {
      dcs: firstSettings(facts, { ...origin.dynamic, ...(backups ? { backup: backups.section } : {}) }),
      initdb: initdbOptions(variables),
      post_init: `psql -X -q -f ${statements}`,
      ...origin.bootstrap,
    },
    postgresql: {
      ...serverSection(variables, facts, places, {
        major,
        users,
        certificates,
        login,
        archiveCommand: backups?.archiveCommand ?? null,
      }),
      ...(backups ? { recovery_conf: { restore_command: backups.restoreCommand } } : {}),
      ...origin.postgresql,
      ...(callback ? { callbacks: { on_start: callback, on_stop: callback, on_role_change: callback } } : {}),
    },
  }
  const userConfigWithDefaults = withImageDefaults(userConfig, variables, initdbOptions(variables))
  const { document: finalConfig, note: aboutLibraries } = withoutSpiloLibraries(
    merged(document, userConfigWithDefaults),
    facts,
    major,
  )
  variables.problems.push(...missingPrograms(finalConfig, facts.hasWalG ? MISSING_PROGRAMS : MISSING_WITHOUT_WALG))
  const pooler = readPooler(variables, places)
  // CRONTAB runs only with ENABLE_CRONTAB, because earlier images ignored it. A manifest may still list jobs that run elsewhere by now, or must not
  // run.
  const crontab = variables.flag('ENABLE_CRONTAB') ? (variables.text('CRONTAB') ?? '') : ''
  // An invalid entry is only logged, because a broken job must not keep the member from starting.
  const cron = parseCrontab(crontab)
  if (variables.problems.length > 0) return { kind: 'refused', problems: variables.problems }
  const files: readonly WrittenFile[] = [
    { path: `${places.run}/postgres.yml`, text: printYaml(finalConfig, { sortKeys: false }) },
    { path: statements, text: firstStatements(users, login.role, hasCron) },
    ...certificates.files,
    ...restCertificates.files,
    ...login.files,
    // The operator reads this file, and shows it in the cluster's status.
    { path: `${places.run}/login-problem`, text: login.problem ?? '' },
    { path: `${places.run}/crontab.yml`, text: cron.jobs.length > 0 ? crontab : '' },
    ...pooler,
    ...(backups?.files ?? []),
    ...origin.files,
  ]
  return {
    kind: 'files',
    document: finalConfig,
    files,
    backupFiles: backups?.files ?? [],
    certificates: certificates.isSelfSigned ? [certificates] : [],
    folders: [places.data, ...(backups?.folder ? [backups.folder] : [])],
    notes: [
      unusedVariablesNote(variables),
      aboutLibraries,
      login.problem,
      ...cron.problems,
      backups?.tool === 'pgbackrest' ? aboutOlderBackups(Object.keys(env)) : null,
    ].filter((note) => note !== null),
  }
}

function readPlaces(variables: Variables): Places {
  // The paths are restricted, because they become part of shell commands.
  const path = (name: string): string | null =>
    variables.matching(name, /^\/[\w./@+-]+$/, 'a path that begins with /, without blanks or quotes')
  const home = path('PGHOME') ?? '/home/postgres'
  const root = path('PGROOT') ?? `${home}/pgdata/pgroot`
  return { home, root, data: path('PGDATA') ?? `${root}/data`, run: path('RW_DIR') ?? '/run' }
}

/** PgBouncer runs if this variable gives it a configuration, which is used unchanged. */
function readPooler(variables: Variables, { run }: Places): readonly WrittenFile[] {
  const text = variables.text('PGBOUNCER_CONFIGURATION')
  const users = variables.text('PGBOUNCER_AUTHENTICATION') ?? variables.text('PGBOUNCER_AUTH')
  if (text === null) return []
  return [
    { path: `${run}/pgbouncer/pgbouncer.ini`, text: `${text}\n` },
    ...(users === null ? [] : [{ path: `${run}/pgbouncer/userlist.txt`, text: `${users}\n` }]),
  ]
}

/** Merges as Spilo's users expect: mappings merge by key, a list replaces the whole list, and null leaves what is there. */
export function merged(base: JsonObject, over: JsonObject): JsonObject {
  const entries = Object.entries(over).flatMap(([key, value]): [string, Json][] => {
    const before = base[key]
    if (value === null && before !== undefined) return []
    return [[key, isObject(value) && isObject(before) ? merged(before, value) : value]]
  })
  return { ...base, ...Object.fromEntries(entries) }
}

/**
 * Matches the programs of Spilo that this image lacks: WAL-E, and the files in /scripts other than restore_command.sh. An image without WAL-G lacks
 * that script and `wal-g` too. The directory `wal-e.d` does not count. A setting that calls such a program is refused, because an `archive_command`
 * that always fails would fill the volume with WAL.
 */
const MISSING_PROGRAMS = /(\bwal-e(?!\.d)|(?<![\w.-])\/scripts\/(?!restore_command\.sh)\w[\w.-]*)/
const MISSING_WITHOUT_WALG = /(\bwal-[eg](?!\.d)|(?<![\w.-])\/scripts\/\w[\w.-]*)/

/** Returns one error for each command or callback in the configuration that matches `missing`. */
function missingPrograms(value: Json, missing: RegExp, path = ''): readonly string[] {
  if (isObject(value) || Array.isArray(value))
    return Object.entries(value).flatMap(([name, inner]) =>
      missingPrograms(inner, missing, path === '' ? name : `${path}.${name}`),
    )
  const found =
    /(_command|command|post_init|post_bootstrap|callbacks\.\w+)$/.test(path) && missing.exec(textForm(value))
  return found ? [`SPILO_CONFIGURATION: ${path}: this image has no ${found[1]}; leave the setting out`] : []
}
