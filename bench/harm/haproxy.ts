import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { End } from '../../test/chaos/gray-faults.ts'
import type { Cluster } from '../../test/harness/cluster.ts'
import { agentCommand } from '../../test/harness/ctl.ts'
import type { Member } from '../../test/harness/member.ts'
import { freePorts } from '../../test/harness/ports.ts'
import { startProgram } from '../../test/harness/processes.ts'
import { serverUser } from '../../test/harness/server-user.ts'
import type { ServerAddress } from '../../test/harness/sql.ts'

/** Starts HAProxy on the router's host, as `matriarch router print` configures it, but on loopback. */
export async function startHaproxy(
  cluster: Cluster,
  { server }: Member,
): Promise<{ readonly address: ServerAddress; readonly end: End }> {
  const cwd = join(cluster.folder, 'application')
  const printed = await agentCommand(cluster, ['router', 'print', 'haproxy', join(cwd, 'router.yml')])
  if (printed.code !== 0) throw new Error(`matriarch router print haproxy: ${printed.stderr}`)
  const ports = [...(await freePorts(2))]
  const [port = 0] = ports
  writeFileSync(
    join(cwd, 'haproxy.cfg'),
    printed.stdout.replace(/bind \S+/g, () => `bind 127.0.0.1:${ports.shift()}`),
  )
  const program = await startProgram(['haproxy', '-db', '-f', 'haproxy.cfg'], {
    cwd,
    user: serverUser(),
    logFile: join(cwd, 'haproxy.log'),
  })
  return { address: { ...server, host: '127.0.0.1', port }, end: () => program.signal('SIGKILL') }
}
