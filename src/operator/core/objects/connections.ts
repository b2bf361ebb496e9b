/*
 * Turning on TLS for the REST API, or the verification of server certificates, replaces the pods and can lock out a cluster's own members. So where
 * the manifest is silent, this file decides from what the running pods have.
 */
import { type JsonObject, parseJson } from '../../../cluster/text/json.ts'
import { asMap } from '../kinds/field.ts'
import type { PodTemplate } from '../kinds/parts.ts'
import { type Pod, variableOf } from '../kubernetes.ts'
import type { ClusterSpec, Manifest } from '../manifest/manifest.ts'
import { authoritySecret, certificateSecret, restSecret } from '../names.ts'
import type { Settings } from '../settings.ts'
import { settingAt } from '../steps/configuration-patch.ts'
import { REST_FILES } from './rest-tls.ts'
import { tlsFiles } from './tls.ts'

/** Describes the cluster's current state. */
export interface ConnectionFacts {
  /** The current pod template, or a pod. */
  readonly before: PodTemplate | undefined
  /** These are the member pods. */
  readonly pods: readonly Pod[]
  /** Says whether a cluster with data, but with neither template nor pods, had TLS on its REST API. It is `null` for a new cluster. */
  readonly hadRestTls: boolean | null
}

/**
 * Chooses the TLS settings that the manifest leaves open. A new cluster gets TLS on its REST API and verifies server certificates, and an existing
 * one keeps what it has. Verification stays off while a member's certificate is not yet the one that the manifest asks for.
 */
export function withTlsDefaults(manifest: Manifest, settings: Settings, facts: ConnectionFacts): Manifest {
  const { spec } = manifest
  const { before, pods, hadRestTls } = facts
  const newClusterDefault = settings.enable_secure_new_clusters && !needsPlainRest(manifest)
  // The manifest decides first, then the current pods, then what the cluster had earlier, and last the default for new clusters.
  const usesRestTls = spec.pod.secureConnections ?? (before ? hasRestTls(before) : (hadRestTls ?? newClusterDefault))
  // Verification stays off for a former standby cluster, because turning it on at the promotion would replace the pods.
  const wasStandby = Boolean(settingAt(spiloConfigurationOf(before), ['bootstrap', 'dcs', 'standby_cluster', 'host']))
  const verifiesByDefault =
    usesRestTls && whyUnverified(spec) === null && (spec.pod.secureConnections === true || !wasStandby)
  const verifiesServers = (spec.pod.verifiesServers ?? verifiesByDefault) && !changesCertificate(manifest, pods)
  return { ...manifest, spec: { ...spec, pod: { ...spec.pod, secureConnections: usesRestTls, verifiesServers } } }
}

/** Names the field that could make certificate verification break this cluster. Only `spec.verifyServerCertificates` then turns verification on. */
export function whyUnverified({ pod, standby, parameters, patroni }: ClusterSpec): string | null {
  // `spec.tls.caFile` may be the CA of the clients, and the CA can change without the operator noticing.
  if (pod.tls) return 'spec.tls'
  if (standby?.host) return 'spec.standby'
  if (CERTIFICATE_PARAMETERS.some((name) => name in parameters)) return 'the parameter ssl or ssl_cert_file'
  if (pod.env.some((one) => /^PATRONI_(REPLICATION|SUPERUSER)_SSL/.test(one.name))) return 'spec.env'
  return patroni.pgHba?.some((rule) => /^\s*hostnossl\s(?!.*\sreject\b)/.test(rule)) ? 'spec.patroni.pg_hba' : null
}

const CERTIFICATE_PARAMETERS = ['ssl', 'ssl_cert_file']

/**
 * A new cluster keeps plain HTTP if a sidecar or a probe's command calls the REST API that way, or if `spec.tls` uses a Secret name that the
 * operator would need.
 */
function needsPlainRest({ name, spec: { pod } }: Manifest): boolean {
  const own = [authoritySecret(name), restSecret(name)]
  // HTTPS URLs are removed first, so a remaining `:8008`, the REST port, is a call by plain HTTP.
  const callers = JSON.stringify([pod.livenessProbe, pod.sidecars]).replace(/https:\/\/[^\s"]*/g, '')
  return /[^"]:8008\b/.test(callers) || own.some((secret) => secret === pod.tls?.secret || secret === pod.tls?.caSecret)
}

/** Whether the REST API uses the certificate that the operator provides. @param pod a member pod, or its template */
export function hasRestTls(pod: PodTemplate): boolean {
  return variableOf(pod, 'SSL_RESTAPI_CERTIFICATE_FILE') === REST_FILES.certificate
}

/** Whether a pooler pod verifies the certificates of the servers. */
export function poolerVerifies(pod: PodTemplate): boolean {
  return variableOf(pod, 'POOLER_SERVER_CA_FILE') !== ''
}

/** Tells whether PostgreSQL in one of these pods gets its certificate from another source than the manifest says. */
export function changesCertificate(manifest: Manifest, pods: readonly Pod[]): boolean {
  const { name, spec } = manifest
  const wanted = [
    spec.pod.tls?.secret ?? certificateSecret(name),
    new Map(tlsFiles(manifest).variables).get('SSL_CERTIFICATE_FILE'),
    ...CERTIFICATE_PARAMETERS.map((parameter) => spec.parameters[parameter] ?? ''),
  ]
  return pods.some((pod) => {
    const volume = pod.spec?.volumes?.find((one) => one.name === 'tls')
    const parameters = asMap(asMap(spiloConfigurationOf(pod)['postgresql'])['parameters'])
    return [
      volume?.secret?.secretName ?? '',
      variableOf(pod, 'SSL_CERTIFICATE_FILE'),
      ...CERTIFICATE_PARAMETERS.map((parameter) => parameters[parameter] ?? ''),
    ].some((value, i) => value !== wanted[i])
  })
}

/** The agent's configuration, which a pod has as JSON in a variable. */
export const spiloConfigurationOf = (pod: PodTemplate | undefined): JsonObject =>
  asMap(parseJson(variableOf(pod, 'SPILO_CONFIGURATION')))
