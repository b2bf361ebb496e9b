/*
 * A member's image is configured by the environment variables of Spilo, Zalando's PostgreSQL image. This file derives them from the manifest, and
 * also the dynamic configuration, which the agents keep in the DCS and which can change without new pods.
 */
import { AGENT_GRACE_MS, suitsFastFailover } from '../../../cluster/keys/peer-lease.ts'
import { defaultReplication } from '../../../cluster/settings/default-replication.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { asMap } from '../kinds/field.ts'
import type { EnvVar, Texts } from '../kinds/parts.ts'
import { fromField, fromSecret } from '../kubernetes.ts'
import type { Manifest, StandbySpec } from '../manifest/manifest.ts'
import { AGENT_USER, agentsSecret, secretOf } from '../names.ts'
import type { Settings } from '../settings.ts'
import { namesMode } from '../steps/replication.ts'
import { DATA_MOUNT } from '../storage/spec.ts'
import { loginVariables } from '../teams/login.ts'
import { memberRestTls } from './rest-tls.ts'
import { tlsFiles } from './tls.ts'

/** A member has these parameters in its own file, so a change replaces the pods. Every other parameter is in the dynamic configuration. */
const LOCAL_PARAMETERS = new Set(
  (
    'archive_command shared_buffers logging_collector log_destination log_directory log_filename log_file_mode ' +
    'log_rotation_age log_truncate_on_rotation ssl ssl_ca_file ssl_crl_file ssl_cert_file ssl_key_file ' +
    'shared_preload_libraries bg_mon.listen_address bg_mon.history_buckets pg_stat_statements.track_utility ' +
    'extwlist.extensions extwlist.custom_path'
  ).split(' '),
)

/** Options of initdb that have no value. */
const BARE_OPTIONS = new Set([
  'data-checksums',
  'debug',
  'no-data-checksums',
  'no-locale',
  'noclean',
  'nosync',
  'sync-only',
])
const INITDB: Texts = { 'auth-host': 'scram-sha-256', 'auth-local': 'trust' }

export function dynamicParameters({ spec }: Manifest): JsonObject {
  return Object.fromEntries(Object.entries(spec.parameters).filter(([name]) => !LOCAL_PARAMETERS.has(name)))
}

/** The dynamic configuration as the manifest wants it. */
export function dynamicConfiguration(manifest: Manifest, settings: Settings): JsonObject {
  const { patroni, standby } = manifest.spec
  const userEntries = asMap(patroni.dynamic['postgresql'])
  return {
    failsafe_mode: settings.enable_patroni_failsafe_mode,
    ...patroni.dynamic,
    postgresql: { ...userEntries, parameters: { ...asMap(userEntries['parameters']), ...dynamicParameters(manifest) } },
    ...(standby ? { standby_cluster: standbySection(standby) } : {}),
  }
}

/**
 * Builds the section `standby_cluster`. The image would fill in the settings for the archive, but the operator sets them itself, because at a
 * promotion it removes only the values that it has set.
 */
function standbySection({ host, archive, port, slot }: StandbySpec): JsonObject {
  const fromArchive = {
    restore_command: 'envdir /run/etc/wal-e.d/env-standby /scripts/restore_command.sh "%f" "%p"',
    create_replica_methods: ['bootstrap_standby_with_wale', ...(host === null ? [] : ['basebackup'])],
  }
  return {
    ...(host === null ? {} : { host, port, ...(slot === null ? {} : { primary_slot_name: slot }) }),
    ...(archive === null ? {} : fromArchive),
  }
}

/**
 * Makes members verify each other's certificates with `verify-ca`. The host name is not verified, because members connect by IP address, which no
 * certificate names. The superuser gets the setting too, because pg_rewind connects as that user.
 */
function verificationVariables(authority: string | null): readonly (readonly [string, string])[] {
  if (authority === null) return []
  return ['REPLICATION', 'SUPERUSER'].flatMap((user) => [
    [`PATRONI_${user}_SSLMODE`, 'verify-ca'] as const,
    [`PATRONI_${user}_SSLROOTCERT`, authority] as const,
  ])
}

function standbyVariables(standby: StandbySpec | null): readonly (readonly [string, string])[] {
  if (!standby?.archive) return []
  return [
    ['STANDBY_BACKUP_TOOL', 'wal-g'],
    // The archive's URL begins with its scheme, such as `s3` or `gs`, which becomes a part of the variable's name.
    [`STANDBY_WALG_${standby.archive.slice(0, 2).toUpperCase()}_PREFIX`, standby.archive],
  ]
}

/** Builds `SPILO_CONFIGURATION` for the image: the `bootstrap` section for the first start, and each member's local settings. */
export function spiloConfiguration(manifest: Manifest, settings: Settings): JsonObject {
  const { instances, parameters, patroni } = manifest.spec
  const local = Object.fromEntries(Object.entries(parameters).filter(([name]) => LOCAL_PARAMETERS.has(name)))
  const initdb = Object.entries({ ...INITDB, ...patroni.initdb }).map(([name, value]) =>
    BARE_OPTIONS.has(name) && value === 'true' ? name : { [name]: value },
  )
  return {
    postgresql: {
      ...(Object.keys(local).length > 0 ? { parameters: local } : {}),
      ...(patroni.pgHba ? { pg_hba: withAgentAccess(patroni.pgHba, settings) } : {}),
    },
    // These defaults reach only new clusters. An existing one keeps the `bootstrap` section that its pods have, and its dynamic configuration.
    bootstrap: {
      initdb,
      dcs: {
        // Strict mode follows when the standbys have their copies, so that a pod which is never scheduled stops no commit.
        ...(namesMode(patroni.dynamic) ? {} : defaultReplication([])),
        ...(suitsFastFailover(instances) ? { fast_failover: true } : {}),
        rebuild_replicas: true,
        warm_standbys: true,
        fast_failover_agent_grace: AGENT_GRACE_MS.ofNewClusters / 1000,
        ...dynamicConfiguration(manifest, settings),
      },
    },
  }
}

/** The agent logs in through the Unix socket, which only its own container has. Without a `local` rule the cluster would never start. */
function withAgentAccess(rules: readonly string[], settings: Settings): readonly string[] {
  // The rules stay as they are if there are none, if one is a `local` rule, or if they include a file that may have one.
  if (rules.length === 0 || rules.some((rule) => /^\s*(local|include\w*)\s/m.test(rule))) return rules
  return [
    `local all ${settings.super_username} trust`,
    `local replication ${settings.replication_username} trust`,
    ...rules,
  ]
}

/**
 * Builds the environment of the PostgreSQL container. `spec.env` can add variables, and override those for buckets and logins that come from the
 * operator's settings. It cannot override `entries`, which set up the cluster, its TLS and a standby cluster's source.
 * @param spiloJson the value of `SPILO_CONFIGURATION`
 */
export function podEnvironment(manifest: Manifest, settings: Settings, spiloJson: string): readonly EnvVar[] {
  const { spec } = manifest
  const password = (user: string): Omit<EnvVar, 'name'> => fromSecret(secretOf(manifest, user, settings))
  const { super_username: superuser, replication_username: replication } = settings
  const entries: readonly (readonly [string, string | Omit<EnvVar, 'name'>])[] = [
    ['SCOPE', manifest.name],
    ['PGROOT', `${DATA_MOUNT}/pgroot`],
    ['POD_IP', fromField('status.podIP')],
    ['POD_NAMESPACE', fromField('metadata.namespace')],
    ['PGUSER_SUPERUSER', superuser],
    ['PGPASSWORD_SUPERUSER', password(superuser)],
    ['PGUSER_STANDBY', replication],
    ['PGPASSWORD_STANDBY', password(replication)],
    ['PATRONI_RESTAPI_USERNAME', AGENT_USER],
    ['PATRONI_RESTAPI_PASSWORD', fromSecret(agentsSecret(manifest.name))],
    ['RESTAPI_ROUTER_PASSWORD', fromSecret(agentsSecret(manifest.name), 'router-password')],
    ['PGVERSION', spec.version],
    ['DCS_ENABLE_KUBERNETES_API', 'true'],
    ...(settings.kubernetes_use_configmaps ? [['KUBERNETES_USE_CONFIGMAPS', 'true'] as const] : []),
    ['KUBERNETES_SCOPE_LABEL', settings.cluster_name_label],
    ['KUBERNETES_ROLE_LABEL', settings.pod_role_label],
    ['KUBERNETES_LABELS', JSON.stringify(settings.cluster_labels)],
    ['KUBERNETES_BOOTSTRAP_LABELS', '{"critical-operation":"true"}'],
    ['SPILO_CONFIGURATION', spiloJson],
    ...tlsFiles(manifest).variables,
    ...standbyVariables(spec.standby),
    ...verificationVariables(tlsFiles(manifest).verifyWith),
    ...memberRestTls(manifest).variables,
  ]
  const fixed = entries.map(([name, value]) => (typeof value === 'string' ? { name, value } : { name, ...value }))
  const taken = new Set(entries.map(([name]) => name.toUpperCase()))
  const userEntries = spec.pod.env.filter(({ name }) => !taken.has(name.toUpperCase()))
  const credentials = Object.entries({
    GOOGLE_APPLICATION_CREDENTIALS: settings.gcp_credentials,
    AZURE_STORAGE_ACCOUNT: settings.wal_az_storage_account,
    ...Object.fromEntries(loginVariables(settings)),
  }).flatMap(([name, value]) => (value === '' ? [] : [{ name, value }]))
  const fromSettings = [...bucketEntries(manifest, settings), ...credentials].filter(
    ({ name }) => !userEntries.some((entry) => entry.name === name),
  )
  return [...fixed, ...fromSettings, ...userEntries]
}

/**
 * Builds the variables for the bucket that the settings name for all clusters without `spec.backup`. The path has the cluster's UID, so it never
 * collides with the backups of an earlier cluster of the same name.
 */
function bucketEntries({ uid, spec }: Manifest, settings: Settings): readonly EnvVar[] {
  if (spec.backup !== null) return []
  const named = Object.entries({ WAL_S3_BUCKET: settings.wal_s3_bucket, WAL_GS_BUCKET: settings.wal_gs_bucket })
    .map(([name, value]) => ({ name, value }))
    .filter(({ value }) => value !== '')
  // An empty prefix keeps the namespace out of the path, as under Zalando's operator. The API server stores it without `value`.
  return named.length === 0
    ? []
    : [...named, { name: 'WAL_BUCKET_SCOPE_PREFIX' }, { name: 'WAL_BUCKET_SCOPE_SUFFIX', value: `/${uid}` }]
}
