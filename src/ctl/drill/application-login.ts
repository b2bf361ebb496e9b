// `matriarchctl drill` commits test rows at each member and at the application's address (`--via`). On an application's host it has only the
// application's login, so it derives the login at the members from that.
import { lookUpPassword } from '../../postgres/connection/password-file.ts'
import { CtlError } from '../errors.ts'
import type { RouterHost, Session } from '../session.ts'
import { askServer } from '../sql/ask.ts'
import type { Keywords } from '../sql/client.ts'
import type { Logins } from './plan.ts'

const DATABASE_AND_SCHEMA = 'SELECT pg_catalog.current_database(), pg_catalog.current_schema()'

/**
 * Completes the login at the members from that of `--via`, so that the drill reaches them as the PgBouncer on this host does. The server is asked
 * for the database's name, because PgBouncer may have an alias for it.
 * @throws {CtlError} if the application's address refuses the login
 */
export async function asApplication(session: Session, logins: Logins, { serverCa }: RouterHost): Promise<Logins> {
  const member = { ...logins.member, ...(serverCa === null ? {} : { sslmode: 'verify-full', sslrootcert: serverCa }) }
  const { application } = logins
  if (application === null) return { ...logins, member }
  const failures = new Set<string>()
  for (const address of application.addresses) {
    const answer = await askServer(session, address, DATABASE_AND_SCHEMA)
    if ('kind' in answer) {
      failures.add(answer.message)
      continue
    }
    const [dbname, schema] = answer[0] ?? []
    const isSameRole = application.role === null
    const password = isSameRole ? await passwordFromFile(session, address) : null
    return {
      application,
      member: { ...member, ...(dbname ? { dbname } : {}), ...(password === null ? {} : { password }) },
      // An application with a schema of its own often may not create a table in `public`. The drill's statements do not quote the name.
      schema: isSameRole && schema && /^[a-z_][a-z\d_]*$/.test(schema) ? schema : logins.schema,
    }
  }
  throw new CtlError(
    `No login at ${application.label} of --via: ${[...failures].join('; ')}. The password comes from PGPASSWORD or ~/.pgpass`,
  )
}

/** The application's line of the password file names the pooler's address, so it would not be found for a member. */
async function passwordFromFile({ tools }: Session, address: Keywords): Promise<string | null> {
  if (tools.env('PGPASSWORD') !== null) return null
  const { host = '', port = '', dbname: database = '', user = '', passfile } = address
  return lookUpPassword(passfile ?? tools.env('PGPASSFILE') ?? undefined, { host, port, database, user })
}
