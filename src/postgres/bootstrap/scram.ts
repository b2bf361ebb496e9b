/** Hashes passwords as PostgreSQL does. The server stores a hash unchanged, so no statement has a password in clear. */
import { createHash } from 'node:crypto'
import { preparedPassword, secretOfPrepared } from '../../pg-client/scram-keys.ts'

/** The secret that PostgreSQL stores with password_encryption = scram-sha-256. */
export async function scramSecret(password: string, salt?: Buffer, iterations?: number): Promise<string> {
  return secretOfPrepared(await preparedPassword(password), salt, iterations)
}

/** The hash that PostgreSQL stores with password_encryption = md5. */
export function md5Secret(role: string, password: string): string {
  return `md5${createHash('md5').update(`${password}${role}`).digest('hex')}`
}

/** Whether PostgreSQL takes this text for a hash, and not for a password. */
export function isHashed(text: string): boolean {
  return /^(md5[\da-f]{32}|SCRAM-SHA-256\$\d+:[\w+/=]+\$[\w+/=]+:[\w+/=]+)$/.test(text)
}

/** Checking a password against a secret takes some milliseconds, so at most this many secrets are checked. The agents have fewer roles than this. */
const SECRETS_MAX = 20

/**
 * A copied cluster already has secrets for its roles. They must not change, because a PgBouncer that knows only the secret can log in only
 * to a server with the identical one.
 * @returns the secret that matches this password; `null`: none of the first `SECRETS_MAX` does
 */
export async function knownSecret(password: string, secrets: readonly string[]): Promise<string | null> {
  for (const secret of secrets.slice(0, SECRETS_MAX)) if (await isScramOf(secret, password)) return secret
  return null
}

/**
 * Whether a role's entry in `pg_authid` matches the password. A matching MD5 hash counts, and so is kept, because a client or a pooler may not
 * support SCRAM. A secret with 100,000 iterations or more never matches, because checking it would block the program.
 */
export async function isSecretOf(stored: string, role: string, password: string): Promise<boolean> {
  return stored.startsWith('md5') ? stored === md5Secret(role, password) : isScramOf(stored, password)
}

/** Whether `isSecretOf` cannot tell if the password matches, because the secret has 100,000 iterations or more. */
export function isTooCostly(stored: string): boolean {
  return /^SCRAM-SHA-256\$\d{6}/.test(stored)
}

export async function isScramOf(stored: string, password: string): Promise<boolean> {
  const [, iterations, salt] = /^SCRAM-SHA-256\$([1-9]\d{0,4}):([^$]+)\$/.exec(stored) ?? []
  return salt !== undefined && (await scramSecret(password, Buffer.from(salt, 'base64'), Number(iterations))) === stored
}
