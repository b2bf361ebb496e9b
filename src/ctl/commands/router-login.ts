import { randomBytes } from 'node:crypto'
import { ROUTER_LOGIN } from '../../cluster/connections/router-login.ts'
import { sessionOptions } from '../../cluster/connections/session-settings.ts'
import { STOP_RECORDING } from '../../postgres/bootstrap/roles.ts'
import { knownSecret, scramSecret } from '../../postgres/bootstrap/scram.ts'
import { defineCommand, optional, optionLabel, text } from '../cli/command.ts'
import { clusterName, readGroup } from '../dcs/reading.ts'
import { Aborted, CtlError, messageOf, UsageError } from '../errors.ts'
import { resultWithin } from '../poll.ts'
import { FACTS, loginStatements, parseFacts, STATE, whyRefused } from '../router-login/plan.ts'
import type { Session } from '../session.ts'
import type { Rows } from '../sql/ask.ts'
import { keywordsOf } from '../sql/ask.ts'
import type { SqlSession } from '../sql/client.ts'
import { leaderServer } from '../upgrade/leader-server.ts'

const LIMIT_MS = 30_000
const { role, database } = ROUTER_LOGIN

const PASSWORD_FILE = text(
  '--password-file',
  'Give the role the password in this file, and print none; - reads standard input',
  'FILE',
)

export default defineCommand({
  description:
    `Let PgBouncer look up passwords in the database. It creates the role ${role} and one function in the database ${database}, ` +
    'and prints the password for pgbouncer.lookup in router.yml. Run again, it keeps the password and prints none.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: { passwordFile: PASSWORD_FILE },
  async run(session, args, { passwordFile }) {
    const given = passwordFile === null ? null : await readPassword(session, passwordFile)
    const cluster = clusterName(session, args.cluster)
    const group = await readGroup(session, cluster)
    if (group.settings.standbyCluster)
      throw new CtlError(`Nothing was changed: ${cluster} is a standby cluster. Run this on its primary cluster`)
    const { login } = leaderServer(session, cluster, group)
    const { host, port } = login
    const options = sessionOptions({ major: 0, isSuperuser: true })
    const connected = await session.sql.connect({ ...keywordsOf(login, database), options })
    if (connected.kind === 'failed') throw new CtlError(`${host}:${port}, database ${database}: ${connected.message}`)
    const provided = await resultWithin(session, LIMIT_MS, () => provideLogin(connected.session, given)).finally(() =>
      connected.session.close(),
    )
    if (session.signal.aborted && !provided) throw new Aborted()
    if (!provided)
      throw new CtlError(
        `The leader has not answered within ${LIMIT_MS / 1000} s, so the outcome is unknown. When commits work, run this again with --password-file`,
      )
    if (provided.generated !== null) session.terminal.write(`${provided.generated}\n`)
    else if (given !== null) session.terminal.write(provided.isChanged ? `Set up ${role}\n` : 'Not changed\n')
    // Standard output stays empty, because a script may take it for the password.
    else session.log.warning(`${role} keeps its password, which cannot be shown again. --password-file sets another`)
  },
})

async function readPassword({ terminal, tools }: Session, path: string): Promise<string> {
  try {
    const content = path === '-' ? await terminal.readAll() : await tools.readFile(path)
    const password = content.replace(/^\uFEFF|[\r\n]+$/g, '')
    if (password.trim() === '') throw new Error('the password is empty')
    return password
  } catch (error) {
    throw new UsageError(`Invalid value for ${optionLabel(PASSWORD_FILE)}: ${messageOf(error)}`)
  }
}

/* Sets up the role and the function with which PgBouncer looks up passwords in the database, for `matriarchctl router-login`. */

interface LoginSetupResult {
  readonly isChanged: boolean
  /** The password that this run has made up, if it has. */
  readonly generated: string | null
}

/**
 * Creates or repairs the lookup in one transaction. The server gets only the SCRAM secret, never the password.
 * @param sql a superuser's session in the database of the lookup. The caller closes it, which rolls back a run that has failed
 * @param given the password to set; `null` keeps the present one, or makes one up
 */
async function provideLogin(sql: SqlSession, given: string | null): Promise<LoginSetupResult> {
  const rows = async (text: string): Promise<Rows> => {
    const answer = await sql.run(text)
    if (answer.kind === 'failed') throw new CtlError(`The lookup could not be set up: ${answer.message}`)
    return answer.kind === 'rows' ? answer.rows : []
  }
  // PgBouncer's auth_file has one line for each role.
  if (given !== null && /\p{Cc}/u.test(given))
    throw new CtlError('Nothing was changed: the password must be one line without control characters')
  // The statements contain the secret, so they are kept out of the server's log and statistics.
  await rows(STOP_RECORDING)
  await rows('BEGIN')
  const facts = parseFacts((await rows(FACTS))[0] ?? [])
  const refusal = whyRefused(facts, given !== null)
  if (refusal !== null) throw new CtlError(`Nothing was changed: ${refusal}`)
  const generated = given === null && facts.secret === null ? randomBytes(24).toString('hex') : null
  const password = given ?? generated
  const secret =
    password === null ? null : ((await knownSecret(password, [facts.secret ?? ''])) ?? (await scramSecret(password)))
  const before = JSON.stringify(await rows(STATE))
  for (const statement of loginStatements(facts, secret)) await rows(statement)
  const isChanged = JSON.stringify(await rows(STATE)) !== before
  await rows(isChanged ? 'COMMIT' : 'ROLLBACK')
  return { isChanged, generated }
}
