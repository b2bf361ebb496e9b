/* Builds the Kubernetes objects for a cluster's scheduled logical backups (SQL dumps), compatible with those of Zalando's postgres-operator. */

import type { Container, EnvVar, PodTemplate } from '../kinds/parts.ts'
import { type AnyObject, fromField, fromSecret, objectOf } from '../kubernetes.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { withPodOptions } from '../manifest/pod-options.ts'
import { accountOf, metadataOf, secretOf } from '../names.ts'
import type { Settings } from '../settings.ts'
import { cloudIdentity } from './cloud-identity.ts'
import { affinity } from './placement.ts'
import { withDefaultResources } from './resources.ts'
import { containerSecurity, podSecurity } from './security.ts'

const CRON_JOB_NAME_MAX = 52

/** The CronJob has the same name as under Zalando's operator, so an adoption leaves no second one. */
export function logicalBackupName(cluster: string, settings: Settings): string {
  return `${settings.logical_backup_job_prefix}${cluster}`.slice(0, CRON_JOB_NAME_MAX).replace(/-+$/, '')
}

/** This Secret holds the storage keys from the settings, which must not appear in a CronJob. */
export const logicalBackupSecret = (cluster: string): string => `${cluster}.logical-backup`

/** A Secret and a CronJob that runs `logical_backup_docker_image` with the variables that Zalando's image reads. */
export function logicalBackupObjects(manifest: Manifest, settings: Settings): readonly AnyObject[] {
  const { name, spec } = manifest
  if (spec.logicalBackup === null || settings.logical_backup_docker_image === '') return []

  const identity = cloudIdentity(settings)
  const keys = Object.entries({
    AWS_ACCESS_KEY_ID: settings.logical_backup_s3_access_key_id,
    AWS_SECRET_ACCESS_KEY: settings.logical_backup_s3_secret_access_key,
    LOGICAL_BACKUP_AZURE_STORAGE_ACCOUNT_KEY: settings.logical_backup_azure_storage_account_key,
  }).filter(([, value]) => value !== '')
  const secrets = [logicalBackupSecret(name), settings.logical_backup_cronjob_environment_secret].filter(Boolean)
  const container: Container = {
    name: 'logical-backup',
    image: settings.logical_backup_docker_image,
    env: environment(manifest, settings, spec.logicalBackup.retention),
    envFrom: secrets.map((secret) => ({ secretRef: { name: secret } })),
    resources: withDefaultResources({}, settings, 'logical_backup'),
    volumeMounts: identity.mounts,
    securityContext: { ...containerSecurity(null), readOnlyRootFilesystem: false },
  }
  // The job's pods must not have the cluster's labels, because agents treat every pod with those labels as a member.
  const jobLabels = { application: 'spilo-logical-backup', [settings.cluster_name_label]: name }
  const template: Required<PodTemplate> = {
    metadata: { labels: jobLabels, annotations: identity.podAnnotations },
    spec: {
      serviceAccountName: accountOf(name, settings),
      restartPolicy: 'Never',
      securityContext: podSecurity(spec.pod),
      ...affinity(manifest, { ...settings, enable_pod_antiaffinity: false }, jobLabels),
      tolerations: spec.pod.tolerations,
      containers: [container],
      volumes: identity.volumes,
    },
  }
  const data = Object.fromEntries(keys.map(([key, value]) => [key, btoa(value)]))
  return [
    objectOf('Secret', { metadata: metadataOf(manifest, settings, logicalBackupSecret(name)), data }),
    objectOf('CronJob', {
      metadata: metadataOf(manifest, settings, logicalBackupName(name, settings)),
      spec: {
        schedule: spec.logicalBackup.schedule,
        concurrencyPolicy: 'Forbid',
        suspend: spec.instances === 0,
        jobTemplate: { spec: { template: withPodOptions(template, spec.pod.options) } },
      },
    }),
  ]
}

function environment(manifest: Manifest, settings: Settings, retention: string): readonly EnvVar[] {
  const values = Object.entries({
    SCOPE: manifest.name,
    CLUSTER_NAME_LABEL: settings.cluster_name_label,
    PG_VERSION: manifest.spec.version,
    PGPORT: '5432',
    PGUSER: settings.super_username,
    PGDATABASE: 'postgres',
    PGSSLMODE: 'require',
    HOME: '/tmp',
    LOGICAL_BACKUP_PROVIDER: settings.logical_backup_provider,
    LOGICAL_BACKUP_S3_BUCKET: settings.logical_backup_s3_bucket,
    LOGICAL_BACKUP_S3_BUCKET_PREFIX: settings.logical_backup_s3_bucket_prefix,
    LOGICAL_BACKUP_S3_BUCKET_SCOPE_SUFFIX: `/${manifest.uid}`,
    LOGICAL_BACKUP_S3_REGION: settings.logical_backup_s3_region,
    LOGICAL_BACKUP_S3_ENDPOINT: settings.logical_backup_s3_endpoint,
    LOGICAL_BACKUP_S3_SSE: settings.logical_backup_s3_sse,
    LOGICAL_BACKUP_S3_RETENTION_TIME: retention,
    LOGICAL_BACKUP_GOOGLE_APPLICATION_CREDENTIALS: settings.logical_backup_google_application_credentials,
    LOGICAL_BACKUP_AZURE_STORAGE_ACCOUNT_NAME: settings.logical_backup_azure_storage_account_name,
    LOGICAL_BACKUP_AZURE_STORAGE_CONTAINER: settings.logical_backup_azure_storage_container,
  })

  return [
    ...values.map(([name, value]) => ({ name, value })),
    { name: 'POD_NAMESPACE', ...fromField('metadata.namespace') },
    { name: 'PGPASSWORD', ...fromSecret(secretOf(manifest, settings.super_username, settings)) },
  ]
}
