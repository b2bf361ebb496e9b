import { securityKeywords } from '../../cluster/connections/libpq-security.ts'
import type { Keywords } from './client.ts'

/** Variables of libpq and the connection parameters they stand for. */
const VARIABLES: Readonly<Record<string, string>> = {
  PGUSER: 'user',
  PGPASSWORD: 'password',
  PGDATABASE: 'dbname',
  PGPASSFILE: 'passfile',
  PGOPTIONS: 'options',
  PGTARGETSESSIONATTRS: 'target_session_attrs',
  PGAPPNAME: 'application_name',
}

/** Returns the connection parameters from libpq's environment variables. Those of `service`, from the connection service file, take precedence. */
export function environmentKeywords(env: Readonly<Record<string, string | undefined>>, service: Keywords): Keywords {
  const own = Object.entries(VARIABLES).flatMap(([variable, keyword]) => {
    const value = env[variable]
    return value ? [[keyword, value] as const] : []
  })
  return { ...securityKeywords(env), ...Object.fromEntries(own), ...service }
}

/** Returns the parameters of one service in a connection service file, or `null` if the file does not define it. */
export function serviceKeywords(text: string, name: string): Keywords | null {
  let found: Record<string, string> | null = null
  for (const line of text.split('\n').map((one) => one.trim())) {
    if (line.startsWith('[')) {
      if (found) break
      if (line === `[${name}]`) found = {}
    } else if (found && line !== '' && !line.startsWith('#')) {
      const at = line.indexOf('=')
      if (at > 0) found[line.slice(0, at).trim()] = line.slice(at + 1).trim()
    }
  }
  return found
}
