import { securityVariables } from '../cluster/connections/libpq-security.ts'

/** How PostgreSQL's client programs connect to the running cluster. */
export interface Login {
  readonly host: string
  readonly port: string
  readonly user: string
  /** If it is `null`, libpq finds the password by itself. */
  readonly password: string | null
  /** libpq's keywords for TLS and authentication. */
  readonly security?: Readonly<Record<string, string>>
}

export function loginArguments({ host, port, user }: Pick<Login, 'host' | 'port' | 'user'>): readonly string[] {
  return ['-h', host, '-p', port, '-U', user, '-w']
}

export function loginEnvironment({ password, security }: Login): Readonly<Record<string, string>> {
  return { LC_ALL: 'C', ...securityVariables(security), ...(password === null ? {} : { PGPASSWORD: password }) }
}

/** A connection string with these keywords in their order, and with every value in quotes. */
export function quotedConninfo(keywords: Readonly<Record<string, string>>): string {
  return Object.entries(keywords)
    .map(([name, value]) => `${name}='${value.replace(/[\\']/g, '\\$&')}'`)
    .join(' ')
}
