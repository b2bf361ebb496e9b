import { joinHostPort } from '../cluster/text/host-port.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { addConditional, readEnvironment } from '../config/environment.ts'
import { printYaml } from '../config/yaml/yaml-print.ts'
import { backupSettings } from './backups/settings.ts'
import { defaultBootstrapDcs, initdbOptions } from './bootstrap-defaults.ts'
import { readCertificates } from './certificates.ts'
import type { ImageFacts, Places, WrittenFile } from './container.ts'
import { parseCrontab } from './cron/table.ts'
import { readHumanLogin } from './human-login.ts'
import { readOrigin } from './origin.ts'
import { postInitScript } from './post-init.ts'
import { chosenMajor, serverSection } from './server.ts'
import { mergeAsSpilo, missingPrograms, withImageDefaults, withoutSpiloLibraries } from './spilo-configuration.ts'
import { storeSection } from './store.ts'
import { aboutOlderBackups, unusedVariablesNote } from './unused-variables.ts'
import { passwordKeys, readUsers } from './users.ts'
import { type Environment, Variables } from './variables.ts'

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
  const userConfig = mergeAsSpilo(yamlVariable, addConditional(patroniVariables.document, patroniVariables.conditional))

  const users = readUsers(variables, userConfig)
  const major = chosenMajor(variables, facts, userConfig)
  const container = { facts, places, major }
  const certificates = readCertificates(variables, places, 'SSL')
  const restCertificates = readCertificates(variables, places, 'SSL_RESTAPI')
  const backups = backupSettings(variables, container, scope)
  const origin = readOrigin(variables, container, { scope, archive: backups })
  const login = readHumanLogin(variables, container)
  const archiveCommand = backups?.archiveCommand ?? null
  const hasCron = facts.libraries[major]?.includes('pg_cron') ?? false
  const postInitFile = `${places.run}/first-database.sql`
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
      dcs: { ...defaultBootstrapDcs(facts), ...origin.bootstrapDcs, ...(backups ? { backup: backups.section } : {}) },
      initdb: initdbOptions(variables),
      post_init: `psql -X -q -f ${postInitFile}`,
      ...origin.bootstrap,
    },
    postgresql: {
      ...serverSection(variables, container, { users, certificates, login, archiveCommand }),
      ...(backups ? { recovery_conf: { restore_command: backups.restoreCommand } } : {}),
      ...origin.postgresql,
      ...(callback ? { callbacks: { on_start: callback, on_stop: callback, on_role_change: callback } } : {}),
    },
  }
  const userConfigWithDefaults = withImageDefaults(userConfig, variables, initdbOptions(variables))
  const { document: finalConfig, note: aboutLibraries } = withoutSpiloLibraries(
    mergeAsSpilo(document, userConfigWithDefaults),
    facts,
    major,
  )
  variables.problems.push(...missingPrograms(finalConfig, facts))
  const pooler = poolerFiles(variables, places)
  // CRONTAB runs only with ENABLE_CRONTAB, because earlier images ignored it. A manifest may still list jobs that run elsewhere by now, or must not
  // run.
  const crontab = variables.flag('ENABLE_CRONTAB') ? (variables.text('CRONTAB') ?? '') : ''
  // An invalid entry is only logged, because a broken job must not keep the member from starting.
  const cron = parseCrontab(crontab)
  if (variables.problems.length > 0) return { kind: 'refused', problems: variables.problems }
  const files: readonly WrittenFile[] = [
    { path: `${places.run}/postgres.yml`, text: printYaml(finalConfig, { sortKeys: false }) },
    { path: postInitFile, text: postInitScript(users, login.role, hasCron) },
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
  const home = variables.path('PGHOME') ?? '/home/postgres'
  const root = variables.path('PGROOT') ?? `${home}/pgdata/pgroot`
  return { home, root, data: variables.path('PGDATA') ?? `${root}/data`, run: variables.path('RW_DIR') ?? '/run' }
}

/** PgBouncer runs if this variable gives it a configuration, which is used unchanged. */
function poolerFiles(variables: Variables, { run }: Places): readonly WrittenFile[] {
  const text = variables.text('PGBOUNCER_CONFIGURATION')
  const users = variables.text('PGBOUNCER_AUTHENTICATION') ?? variables.text('PGBOUNCER_AUTH')
  if (text === null) return []
  return [
    { path: `${run}/pgbouncer/pgbouncer.ini`, text: `${text}\n` },
    ...(users === null ? [] : [{ path: `${run}/pgbouncer/userlist.txt`, text: `${users}\n` }]),
  ]
}
