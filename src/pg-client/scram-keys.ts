/** The keys of SCRAM-SHA-256 (RFC 5802), as PostgreSQL derives them from a password. */
import { createHash, createHmac, pbkdf2Sync, randomBytes } from 'node:crypto'

const ITERATIONS = 4096

export const isAscii = (text: string): boolean => /^\p{ASCII}*$/u.test(text)

export const hmac = (key: Buffer, text: string): Buffer => createHmac('sha256', key).update(text).digest()

/** PostgreSQL leaves an ASCII password as it is, even one with control characters. */
export async function preparedPassword(password: string): Promise<string> {
  return isAscii(password) ? password : (await import('./saslprep.ts')).saslPrepared(password)
}

export function scramKeys(salted: Buffer): Readonly<Record<'client' | 'stored' | 'server', Buffer>> {
  const client = hmac(salted, 'Client Key')
  return { client, stored: createHash('sha256').update(client).digest(), server: hmac(salted, 'Server Key') }
}

/** The entry of `pg_authid` for a password that SASLprep has prepared. */
export function secretOfPrepared(prepared: string, salt: Buffer = randomBytes(16), iterations = ITERATIONS): string {
  const { stored, server } = scramKeys(pbkdf2Sync(prepared, salt, iterations, 32, 'sha256'))
  return `SCRAM-SHA-256$${iterations}:${salt.toString('base64')}$${stored.toString('base64')}:${server.toString('base64')}`
}
