/*
 * Warns before a client certificate or a CA file in the configuration expires, which would cut the agent off from other members, the DCS or
 * PostgreSQL.
 */
import type { JsonObject } from '../../cluster/text/json.ts'
import { textAt } from '../document-path.ts'
import { type CertificateVerdict, certificatesIn, type FileTexts, validityFinding } from './certificates.ts'

/** A client certificate, or a CA file. Only its expiry is judged, because only the other side knows whom it trusts or what it presents. */
export interface TrustFile {
  readonly setting: string
  readonly file: string
  readonly isAuthority: boolean
  /** A replaced file takes effect only at a reload. The others are read for each connection. */
  readonly needsReload: boolean
}

const STORES = ['etcd', 'etcd3', 'consul', 'zookeeper', 'kubernetes']
const USERS = ['superuser', 'replication', 'rewind'].map((user) => `postgresql.authentication.${user}`)

const SETTINGS: readonly Omit<TrustFile, 'file'>[] = [
  { setting: 'ctl.certfile', isAuthority: false, needsReload: true },
  { setting: 'ctl.cacert', isAuthority: true, needsReload: true },
  { setting: 'restapi.cafile', isAuthority: true, needsReload: true },
  ...STORES.map((store) => ({ setting: `${store}.cert`, isAuthority: false, needsReload: false })),
  ...STORES.map((store) => ({ setting: `${store}.cacert`, isAuthority: true, needsReload: false })),
  ...USERS.map((user) => ({ setting: `${user}.sslcert`, isAuthority: false, needsReload: false })),
  ...USERS.map((user) => ({ setting: `${user}.sslrootcert`, isAuthority: true, needsReload: false })),
]

export function trustFiles(document: JsonObject): readonly TrustFile[] {
  return SETTINGS.map((one) => ({ ...one, file: textAt(document, one.setting.split('.')) })).filter(
    ({ file }) => file !== '' && file !== 'system',
  )
}

/** A CA file counts as expiring only with its longest-lived certificate, because a bundle may keep expired ones that nothing uses. */
export function judgeTrustFiles(files: readonly TrustFile[], texts: FileTexts, nowMs: number): CertificateVerdict {
  const dated = files.flatMap(({ setting, file, isAuthority }) => {
    const all = certificatesIn(texts.get(file) ?? '')
    const [one] = isAuthority ? all.toSorted((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo)) : all
    return one ? [{ setting, file, one }] : []
  })
  return {
    findings: dated.flatMap(({ setting, file, one }) => {
      const fault = validityFinding(one, file, false, nowMs)
      return fault ? [{ key: setting, ...fault }] : []
    }),
    expiries: new Map(dated.map(({ file, one }) => [file, Date.parse(one.validTo)])),
  }
}
