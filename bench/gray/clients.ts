import { longestOutage, type Outage } from '../../src/ctl/drill/checker.ts'
import type { Cluster } from '../../test/harness/cluster.ts'
import { DrillClients } from '../../test/harness/drill-clients.ts'
import type { Member } from '../../test/harness/member.ts'
import type { ServerAddress } from '../../test/harness/sql.ts'

const ROLE = 'app'

/** Two sets of drill clients: one keeps its sessions, and one connects for each commit, because some faults stop only new connections. */
export interface Clients {
  readonly sessions: DrillClients
  readonly newConnections: DrillClients
}

/** Clients do not log in as a superuser, so they cannot use the reserved connection slots. */
export function applicationAt(member: Member): ServerAddress {
  return { ...member.server, user: ROLE }
}

export async function startClients(cluster: Cluster, primary: Member): Promise<Clients> {
  // The role uses md5, because SCRAM would cost more CPU than the rest of the benchmark.
  await primary.sql(`SET password_encryption = md5; CREATE ROLE ${ROLE} LOGIN PASSWORD '${primary.server.password}'`)
  return {
    sessions: await DrillClients.start(cluster, { role: ROLE, everyMs: 100 }),
    newConnections: await DrillClients.start(cluster, { role: ROLE, everyMs: 250, connectsEachTime: true }),
  }
}

export async function stopClients({ sessions, newConnections }: Clients): Promise<void> {
  await Promise.all([sessions.stop(), newConnections.stop()])
}

/** Stops the clients, and looks up their rows on the primary. */
export async function account(
  clients: Clients,
  primary: Pick<Member, 'name' | 'server'>,
): Promise<{ readonly acknowledged: number; readonly lost: number; readonly hadTwoWriters: boolean }> {
  const [one, other] = await Promise.all([
    clients.sessions.findings(0, primary),
    clients.newConnections.findings(0, primary),
  ])
  return {
    acknowledged: one.acknowledged + other.acknowledged,
    lost: one.lost + other.lost,
    hadTwoWriters: one.twoWriters.length + other.twoWriters.length > 0,
  }
}

/** The longest time without a commit between `from` and `to`. */
export function outageOf({ commits }: DrillClients, from: number, to: number): Outage {
  return longestOutage(
    commits.filter(({ at }) => at > from && at < to),
    from,
    to,
  )
}

export function outageText({ ms, isOver }: Outage): string {
  return isOver ? (ms / 1000).toFixed(1) : `over ${Math.floor(ms / 1000)}`
}
