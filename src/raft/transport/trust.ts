import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import { TlsFiles, type TlsPaths } from './tls-files.ts'

/** The password secret and the certificates with which a member or client authenticates its peers and itself. */
export interface RaftCredentials {
  /** The secret is derived from the password, and is `null` without one. */
  readonly secret: Buffer | null
  /** `null` if connections do not use TLS. */
  readonly tls: TlsFiles | null
}

/** @returns the files, the reason why they cannot be used, or `null` if TLS is not configured */
export function openTls(
  paths: TlsPaths | null,
  { clock, log }: { readonly clock: Clock; readonly log: Log },
): TlsFiles | string | null {
  if (paths === null) return null
  const files = TlsFiles.open(paths, (text) => log.warning(`raft: ${text}`))
  if (typeof files === 'string') return files
  const expired = files.expiredSince(clock.wallMs())
  if (expired !== null) log.warning(`raft: the certificate in ${paths.cert} expired on ${expired}: no peer accepts it`)
  return files
}
