import { type Json, type JsonObject, parseJson } from '../../../cluster/text/json.ts'
import { listAt, textAt, valueAt } from '../fields.ts'
import type { ClusterSpec, Manifest } from '../manifest/manifest.ts'
import { authoritySecret, certificateSecret, restSecret } from '../names.ts'
import type { Settings } from '../settings.ts'
import { REST_FILES } from './rest-tls.ts'
import { tlsFiles } from './tls.ts'

/** What a cluster has now. */
export interface ConnectionFacts {
  /** The template in force, or a pod. */
  readonly before: JsonObject | undefined
  /** Of the members. */
  readonly pods: readonly JsonObject[]
  /** Of a cluster with data and neither template nor pods: whether it has had REST over TLS. `null`: it is new. */
  readonly hadRestTls: boolean | null
}

/**
 * Decides what the manifest leaves open: a new cluster gets TLS on its REST API and verifies its servers, and an existing one keeps what it has.
 * No client verifies while a member still has another certificate than the manifest's.
 */
export function withConnections(manifest: Manifest, settings: Settings, facts: ConnectionFacts): Manifest {
  const { spec } = manifest
  const { before, pods, hadRestTls } = facts
  const asNew = settings.enable_secure_new_clusters && !needsPlainRest(manifest)
  const isSecure = spec.pod.secureConnections ?? (before ? hasRestTls(before) : (hadRestTls ?? asNew))
  // A promotion must not replace the pods.
  const wasStandby = textAt(firstConfiguration(before), 'bootstrap', 'dcs', 'standby_cluster', 'host') !== ''
  const byDefault = isSecure && whyUnverified(spec) === null && (spec.pod.secureConnections === true || !wasStandby)
  const verifiesServers = (spec.pod.verifiesServers ?? byDefault) && !changesCertificate(manifest, pods)
  return { ...manifest, spec: { ...spec, pod: { ...spec.pod, secureConnections: isSecure, verifiesServers } } }
}

/** Why verification could break this cluster, so that only `spec.verifyServerCertificates` turns it on. */
export function whyUnverified({ pod, standby, parameters, patroni }: ClusterSpec): string | null {
  // Its caFile may be that of the clients, and the CA can change without a word to the operator.
  if (pod.tls) return 'spec.tls'
  if (standby?.host) return 'spec.standby'
  if (CERTIFICATE_PARAMETERS.some((name) => name in parameters)) return 'the parameter ssl or ssl_cert_file'
  if (pod.env.some((one) => /^PATRONI_(REPLICATION|SUPERUSER)_SSL/.test(textAt(one, 'name')))) return 'spec.env'
  return patroni.pgHba?.some((rule) => /^\s*hostnossl\s(?!.*\sreject\b)/.test(rule)) ? 'spec.patroni.pg_hba' : null
}

const CERTIFICATE_PARAMETERS = ['ssl', 'ssl_cert_file']

/** A sidecar or a probe's command that calls the REST API expects HTTP, and a Secret of the user's keeps its name. */
function needsPlainRest({ name, spec: { pod } }: Manifest): boolean {
  const own = [authoritySecret(name), restSecret(name)]
  const callers = JSON.stringify([pod.livenessProbe, pod.sidecars]).replace(/https:\/\/[^\s"]*/g, '')
  return /[^"]:8008\b/.test(callers) || own.some((secret) => secret === pod.tls?.secret || secret === pod.tls?.caSecret)
}

/** @param pod of a member, or its template */
export function hasRestTls(pod: JsonObject): boolean {
  return variableOf(pod, 'SSL_RESTAPI_CERTIFICATE_FILE') === REST_FILES.certificate
}

/** @param pod of a pooler */
export function poolerVerifies(pod: JsonObject): boolean {
  return variableOf(pod, 'POOLER_SERVER_CA_FILE') !== ''
}

/** Whether PostgreSQL in one of these pods gets its certificate from another place than the manifest says. */
export function changesCertificate(manifest: Manifest, pods: readonly JsonObject[]): boolean {
  const { name, spec } = manifest
  const wanted = [
    spec.pod.tls?.secret ?? certificateSecret(name),
    new Map(tlsFiles(manifest).variables).get('SSL_CERTIFICATE_FILE'),
    ...CERTIFICATE_PARAMETERS.map((parameter) => spec.parameters[parameter] ?? ''),
  ]
  return pods.some((pod) => {
    const volume = listAt(pod, 'spec', 'volumes').find((one) => textAt(one, 'name') === 'tls')
    const parameters = valueAt(firstConfiguration(pod), 'postgresql', 'parameters')
    return [
      textAt(volume, 'secret', 'secretName'),
      variableOf(pod, 'SSL_CERTIFICATE_FILE'),
      ...CERTIFICATE_PARAMETERS.map((parameter) => textAt(parameters, parameter)),
    ].some((value, i) => value !== wanted[i])
  })
}

function firstConfiguration(pod: JsonObject | undefined): Json | undefined {
  return parseJson(variableOf(pod, 'SPILO_CONFIGURATION'))
}

/** A service mesh may put its own container first. */
function variableOf(pod: JsonObject | undefined, name: string): string {
  const variables = listAt(pod, 'spec', 'containers').flatMap((one) => listAt(one, 'env'))
  const found = variables.find((one) => textAt(one, 'name') === name)
  return textAt(found, 'value')
}
