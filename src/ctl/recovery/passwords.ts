/*
 * A restored backup has the role passwords of its time, which may differ from the agents' present ones. So before the restored copy joins the
 * cluster, it is started in private and gets the passwords of this host's configuration file.
 */
import { sessionOptions } from '../../cluster/connections/session-settings.ts'
import { quoteIdentifier, quoteLiteral } from '../../cluster/text/sql.ts'
import { textAt } from '../../config/document-path.ts'
import type { CopyServer } from '../../pg-tools/copy.ts'
import { isSecretOf, scramSecret } from '../../postgres/bootstrap/scram.ts'
import { CtlError } from '../errors.ts'
import type { LocalMember, Session } from '../session.ts'

/**
 * Sets the passwords of the agents' database roles in a running restored copy to those in this host's configuration file. With the passwords from
 * the backup, agents and standbys might be unable to log in.
 * @returns the system identifier
 */
export async function setPasswords(
  { sql, config, log }: Session,
  member: LocalMember,
  place: CopyServer,
): Promise<string> {
  const keywords = {
    host: place.socketDir,
    port: place.port,
    user: member.superuser,
    dbname: 'template1',
    sslmode: 'disable',
    options: sessionOptions({ major: 0, isSuperuser: true }, { synchronous_commit: 'local' }),
  }
  const connected = await sql.connect(keywords)
  const failure = (text: string): CtlError => new CtlError(`Nothing was changed: the restored copy says: ${text}`)
  if (connected.kind === 'failed') throw failure(connected.message)
  const run = async (text: string): Promise<string | null> => {
    const answer = await connected.session.run(text)
    if (answer.kind === 'failed') throw failure(answer.message)
    return answer.kind === 'rows' ? (answer.rows[0]?.[0] ?? null) : null
  }
  try {
    for (const kind of ['superuser', 'replication', 'rewind']) {
      const [user, password] = ['username', 'password'].map((key) =>
        textAt(config.document, ['postgresql', 'authentication', kind, key]),
      )
      const role = kind === 'superuser' ? member.superuser : user
      if (!role || !password) continue
      const stored = await run(
        `SELECT coalesce(rolpassword, '') FROM pg_catalog.pg_authid WHERE rolname = ${quoteLiteral(role)}`,
      )
      const change = `ROLE ${quoteIdentifier(role)} PASSWORD ${quoteLiteral(await scramSecret(password))}`
      if (stored !== null) {
        if (!(await isSecretOf(stored, role, password))) await run(`ALTER ${change}`)
      } else if (kind === 'replication') await run(`CREATE ${change} LOGIN REPLICATION`)
      else log.warning(`The restored data have no role ${role}. Until you create it, pg_rewind cannot log in`)
    }
    return (await run('SELECT system_identifier FROM pg_catalog.pg_control_system()')) ?? ''
  } finally {
    connected.session.close()
  }
}
