// An application's host: PgBouncer as `matriarch router print` configures it, and the router that steers it.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { End } from '../test/chaos/gray-faults.ts'
import type { Cluster } from '../test/harness/cluster.ts'
import { agentCommand } from '../test/harness/ctl.ts'
import type { ConfigDocument, Member } from '../test/harness/member.ts'
import { freePorts } from '../test/harness/ports.ts'
import { type Program, startProgram } from '../test/harness/processes.ts'
import { asUser, serverUser } from '../test/harness/server-user.ts'
import type { ServerAddress } from '../test/harness/sql.ts'

/** @returns the address of PgBouncer, where TLS ends */
export async function startRouter(
  cluster: Cluster,
  primary: Member,
  host = 'application',
): Promise<{ readonly address: ServerAddress; readonly routerPid: number; readonly end: End }> {
  const [port = 0] = await freePorts(1)
  const [folder, user] = [join(cluster.folder, host), serverUser()]
  const write = (name: string, text: string): string => {
    asUser(user, () => writeFileSync(join(folder, name), text, { mode: 0o600 }))
    return join(folder, name)
  }
  asUser(user, () => mkdirSync(folder, { mode: 0o700 }))
  const ca = write('ca.crt', primary.server.ca ?? '')
  const route = {
    members: cluster.members.map(({ apiUrl }) => apiUrl),
    tls: { ca },
    credentials: (primary.config['restapi'] as ConfigDocument)['routers'],
    pgbouncer: {
      sockets: [join(folder, `.s.PGSQL.${port}`)],
      include: write('databases.ini', '[databases]\n'),
      server_ca: ca,
    },
  }
  const routerFile = write('router.yml', JSON.stringify({ clusters: { [cluster.scope]: route } }))
  const printed = await agentCommand(cluster, ['router', 'print', 'pgbouncer', routerFile])
  if (printed.code !== 0) throw new Error(`matriarch router print pgbouncer: ${printed.stderr}`)
  const { user: application, password } = primary.server
  const [role] = await primary.sql('SELECT rolpassword FROM pg_authid WHERE rolname = $1', [application])
  const users = write('userlist.txt', `"${application}" "${String(role?.['rolpassword'])}"\n`)
  const pgbouncer = printed.stdout.replace('/etc/pgbouncer/userlist.txt', users)
  const commands = {
    pgbouncer: ['pgbouncer', write('pgbouncer.ini', pgbouncer)],
    router: [cluster.programs.agent, 'router', routerFile],
  }
  const programs: Program[] = []
  const end = (): void => {
    for (const program of programs) program.signal('SIGKILL')
  }
  const options = { cwd: folder, user, env: { MATRIARCH_NODE: cluster.programs.node } }
  try {
    for (const [name, argv] of Object.entries(commands))
      programs.push(await startProgram(argv, { ...options, logFile: join(folder, `${name}.log`) }))
  } catch (error) {
    end()
    throw error
  }
  return { address: { port, user: application, password }, routerPid: programs.at(-1)?.pid ?? 0, end }
}
