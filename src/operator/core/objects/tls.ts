import type { Volume, VolumeMount } from '../kinds/parts.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { certificateSecret } from '../names.ts'

export interface TlsFiles {
  readonly volumes: readonly Volume[]
  readonly mounts: readonly VolumeMount[]
  /** These variables tell the image where the files are. */
  readonly variables: readonly (readonly [name: string, path: string])[]
  /** The CA file against which servers are verified, or `null` if they are not. */
  readonly verifyWith: string | null
}

/** Mounts the certificate from the Secret that the manifest names, or else from the one that the cluster's own CA has issued. */
export function tlsFiles({ name, spec }: Manifest): TlsFiles {
  const { secret, certificateFile, privateKeyFile, caFile, caSecret } = spec.pod.tls ?? {
    secret: certificateSecret(name),
    certificateFile: 'tls.crt',
    privateKeyFile: 'tls.key',
    caFile: null,
    caSecret: null,
  }
  const secrets = [
    { name: 'tls', secretName: secret, mountPath: '/tls' },
    ...(caSecret === null ? [] : [{ name: 'tls-ca', secretName: caSecret, mountPath: '/tlsca' }]),
  ]
  const at = (folder: string, file: string): string => (file.startsWith('/') ? file : `${folder}/${file}`)
  const authority = at(caSecret === null ? '/tls' : '/tlsca', caFile ?? 'ca.crt')
  return {
    verifyWith: spec.pod.verifiesServers ? authority : null,
    volumes: secrets.map(({ name, secretName }) => ({ name, secret: { secretName, defaultMode: 0o640 } })),
    mounts: secrets.map(({ name, mountPath }) => ({ name, mountPath, readOnly: true })),
    variables: [
      ['SSL_CERTIFICATE_FILE', at('/tls', certificateFile)],
      ['SSL_PRIVATE_KEY_FILE', at('/tls', privateKeyFile)],
      ...(caFile === null ? [] : [['SSL_CA_FILE', authority] as const]),
    ],
  }
}
