import { ROUTER_LOGIN } from '../../cluster/connections/router-login.ts'
import { sessionOptions } from '../../cluster/connections/session-settings.ts'
import { defineCommand } from '../cli/command.ts'
import { optional, optionLabel, text } from '../cli/options.ts'
import { clusterName, readGroup } from '../dcs/reading.ts'
import { Aborted, CtlError, messageOf, UsageError } from '../errors.ts'
import { resultWithin } from '../poll.ts'
import { provideLogin } from '../router-login/provide.ts'
import type { Session } from '../session.ts'
import { keywordsOf } from '../sql/ask.ts'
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
