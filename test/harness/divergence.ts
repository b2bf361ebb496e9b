import type { Cluster } from './cluster.ts'
import type { Member } from './member.ts'
import { processTitle, processTree, signalAll } from './processes.ts'

/** From now on no replica gets the WAL of this primary, until its processes are killed. */
export function cutReplication(cluster: Cluster, primary: Member): void {
  const postmaster = primary.postmasterPid()
  const processes = postmaster === null ? [] : processTree(postmaster)
  const senders = processes.filter((pid) => processTitle(pid).includes('walsender'))
  if (senders.length < cluster.members.length - 1) throw new Error(`${primary.name} has ${senders.length} walsenders`)
  signalAll(senders, 'SIGSTOP')
}

export interface DivergenceReport {
  readonly found_at: number
  readonly discarded_by: string
  readonly timeline: number
  readonly fork_lsn: string
  readonly commits: number
  readonly first_commit_at: number
  readonly last_commit_at: number
  readonly tables: readonly { readonly name: string; readonly commits: number }[]
  readonly directory: string
  readonly read_error: string | null
  readonly save_error: string | null
}

/** Returns the member's newest report of diverged WAL since a wall-clock time. */
export async function divergenceReport(member: Member, since: number): Promise<DivergenceReport | null> {
  const answer = await member.rest('GET', '/dashboard/member')
  const { dashboard } = (answer?.json ?? {}) as { dashboard?: { diverged_wal?: readonly DivergenceReport[] } }
  return dashboard?.diverged_wal?.find((report) => report.found_at >= since) ?? null
}
