// The parts of the pods' specifications that put TLS on the agents' REST API, and let poolers, probes and Prometheus use it.

import type { JsonObject } from '../../../cluster/text/json.ts'
import type { Container, Texts, Volume, VolumeMount } from '../kinds/parts.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { podsService, restSecret } from '../names.ts'

const FOLDER = '/tls-rest'
export const REST_FILES = {
  certificate: `${FOLDER}/tls.crt`,
  key: `${FOLDER}/tls.key`,
  authority: `${FOLDER}/ca.crt`,
} as const

/**
 * This annotation marks a member whose REST API has TLS. Prometheus takes the scheme from it, so it scrapes both kinds of pods in a rolling
 * update.
 */
const SCHEME = 'operator.matriarch/rest-scheme'

/** What a pod's specification gains for TLS on the REST API. */
interface RestTls {
  readonly scheme: 'http' | 'https'
  readonly volumes: readonly Volume[]
  readonly mounts: readonly VolumeMount[]
  readonly variables: readonly (readonly [name: string, value: string])[]
  readonly annotations: Texts
}

const PLAIN: RestTls = { scheme: 'http', volumes: [], mounts: [], variables: [], annotations: {} }
const MOUNT = { name: 'tls-rest', mountPath: FOLDER, readOnly: true }

/** Gives a member TLS on its REST API. The certificate always comes from the cluster's own CA, whichever certificate PostgreSQL has. */
export function memberRestTls({ name, spec }: Manifest): RestTls {
  if (!spec.pod.secureConnections) return PLAIN
  return {
    scheme: 'https',
    volumes: [{ name: MOUNT.name, secret: { secretName: restSecret(name), defaultMode: 0o640 } }],
    mounts: [MOUNT],
    variables: [
      ['SSL_RESTAPI_CERTIFICATE_FILE', REST_FILES.certificate],
      ['SSL_RESTAPI_PRIVATE_KEY_FILE', REST_FILES.key],
      // Members are called by IP address, which no certificate names. With a client certificate, `insecure` waives the host name
      // alone: agents and matriarchctl still verify the chain.
      ['PATRONI_CTL_CACERT', REST_FILES.authority],
      ['PATRONI_CTL_CERTFILE', REST_FILES.certificate],
      ['PATRONI_CTL_KEYFILE', REST_FILES.key],
      ['PATRONI_CTL_INSECURE', 'true'],
    ],
    annotations: { [SCHEME]: 'https' },
  }
}

/** Gives a pooler the CA with which it verifies the members' REST API, but no private key. */
export function poolerRestTls({ name, spec }: Manifest): RestTls {
  if (!spec.pod.secureConnections) return PLAIN
  const items = [{ key: 'ca.crt', path: 'ca.crt' }]
  return {
    scheme: 'https',
    volumes: [{ name: MOUNT.name, secret: { secretName: restSecret(name), defaultMode: 0o640, items } }],
    mounts: [MOUNT],
    variables: [['POOLER_MEMBERS_CA_FILE', REST_FILES.authority]],
    annotations: {},
  }
}

/** Switches probes of the REST API to HTTPS. Otherwise they would fail, and the kubelet would restart the container for ever. */
export function withRestProbes(container: Container, { spec }: Manifest): Container {
  if (!spec.pod.secureConnections) return container
  const secured = (['livenessProbe', 'readinessProbe', 'startupProbe'] as const).flatMap((key) => {
    const { httpGet } = container[key] ?? {}
    const isRest = httpGet?.port === 8008 || httpGet?.port === 'restapi'
    return isRest ? [[key, { ...container[key], httpGet: { ...httpGet, scheme: 'HTTPS' } }] as const] : []
  })
  return { ...container, ...Object.fromEntries(secured) }
}

/** The fields of a PodMonitor's endpoint that make Prometheus use TLS with those pods that have it. */
export function restScraping(name: string): JsonObject {
  const annotation = `__meta_kubernetes_pod_annotation_${SCHEME.replace(/\W/g, '_')}`
  return {
    tlsConfig: { ca: { secret: { name: restSecret(name), key: 'ca.crt' } }, serverName: podsService(name) },
    relabelings: [
      {
        action: 'replace',
        sourceLabels: [annotation],
        regex: 'https',
        targetLabel: '__scheme__',
        replacement: 'https',
      },
    ],
  }
}
