// A running cluster, as the checks of its default properties see it.
import type { DebianHost } from '../../hosts.ts'
import { patiently } from '../quick-hosts.ts'

/** Runs a bash script. @returns what it printed, also if it failed */
export type Shell = (script: string) => Promise<string>

/** A member whose host can be cut off or switched off. */
export interface Server {
  /** The agent's own account. */
  readonly owner: Shell
  /** Root with this machine's programs, in the member's network. */
  readonly inNetwork: Shell
  readonly cutPower: () => Promise<void>
}

export interface Running {
  readonly size: number
  /** It is empty unless the members run on Debian hosts. */
  readonly servers: readonly Server[]
  /** This way knows the number of members. */
  readonly isDeclared?: true
  readonly isFast?: boolean
  /** The agent's own account on the primary, where `psql` and `matriarchctl` need no options. */
  readonly owner: Shell
  /** A host that is no member, with this machine's programs. */
  readonly stranger: Shell
  /** Another account on the primary's host. A container has none. */
  readonly neighbour: Shell | null
  /** The addresses of the built-in Raft, if the cluster uses it. */
  readonly raft: readonly string[] | null
  /** The database and its access rules were there before Matriarch, and so are the user's. */
  readonly isInherited?: true
}

/** The Raft addresses of the quick start's three servers. */
export const RAFT = [1, 2, 3].map((n) => `192.0.2.1${n}:2380`)

const accountOn =
  (host: DebianHost, user: string): Shell =>
  async (script) =>
    (await host.tryTo(`cd /; runuser -u ${user} -- bash`, script)).output

export const strangerAt =
  (host: DebianHost): Shell =>
  async (script) =>
    (await host.tryInNetwork(script)).output

const serverOn = (host: DebianHost, owner: Shell): Server => ({
  owner,
  inNetwork: strangerAt(host),
  cutPower: () => host.cutPower(),
})

/** What `matriarch init` chooses. */
export const ofInit = (running: Running): Running => ({ ...running, isDeclared: true, isFast: running.size > 2 })

export function primaryAmong<T>(members: readonly T[], shellOf: (member: T) => Shell): Promise<T> {
  const streams = `psql -XAtc "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"`
  return patiently('a primary has all its replicas', async () => {
    for (const one of members) if ((await shellOf(one)(streams)) === `${members.length - 1}\n`) return one
    return null
  })
}

export async function onHosts(
  members: readonly DebianHost[],
  outside: DebianHost,
  raft: Running['raft'],
): Promise<Running> {
  const primary = await primaryAmong(members, (one) => accountOn(one, 'postgres'))
  return {
    size: members.length,
    servers: members.map((host) => serverOn(host, accountOn(host, 'postgres'))),
    owner: accountOn(primary, 'postgres'),
    neighbour: accountOn(primary, 'nobody'),
    stranger: strangerAt(outside),
    raft,
  }
}
