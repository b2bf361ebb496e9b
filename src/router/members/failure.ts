import type { HttpFailure } from '../../http/client.ts'

/** A TLS server closes the connection on a plain HTTP request, and gives no reason. */
export function failureText(url: string, { reason }: HttpFailure): string {
  const mayNeedTls = url.startsWith('http:') && /socket hang up|ECONNRESET/.test(reason)
  return mayNeedTls
    ? `${reason} (it has just stopped, or it uses TLS: then write https:// in "members", and its CA as "tls.ca")`
    : reason
}
