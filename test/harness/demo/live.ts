import type { Cluster } from '../cluster.ts'
import type { Member } from '../member.ts'
import { sleep } from '../wait.ts'
import { bringUp, tellHowToConnect } from './herd.ts'
import { chapter, memberTable, redraw, styled } from './screen.ts'

const REFRESH_MS = 500
/** How long a killed member stays off. That is long enough to see another member take over, because the lease of a lost primary lasts 10 s. */
const OFF_MS = 20_000

/** Shows the members until the signal aborts. A host that the reader has "lost" is switched on again after a while. */
export async function live(cluster: Cluster, signal: AbortSignal): Promise<void> {
  await bringUp(cluster)
  tellHowToConnect(cluster)
  chapter('The members, live (Ctrl-C ends everything)')
  const offSince = new Map<Member, number>()
  while (!signal.aborted) {
    const rows = await cluster.rows()
    const hosts = await Promise.all(cluster.members.map((member) => hostLine(member, offSince)))
    const table = rows.length > 0 ? memberTable(rows) : styled('red', '  no agent answers')
    const leader = await cluster.leader()
    redraw([table, '', ...hosts.filter((line) => line !== null), howToLose(leader)].join('\n'))
    await sleep(REFRESH_MS, undefined, { signal }).catch(() => undefined)
  }
}

/** Tells the user how to kill the leader's agent and server together, like a power loss. If only the server were killed, its agent would restart it. */
function howToLose(leader: Member | null): string {
  if (!leader) return '  There is no primary: the replicas wait for its lease to expire.'
  return `  Lose the primary and watch:  kill -9 ${leader.agentPid ?? ''} ${leader.postmasterPid() ?? ''}   (${leader.name})`
}

/** Describes a member whose agent was killed, and restarts it after `OFF_MS`. */
async function hostLine(member: Member, offSince: Map<Member, number>): Promise<string | null> {
  if (member.isRunning) {
    offSince.delete(member)
    return null
  }
  const since = offSince.get(member) ?? performance.now()
  offSince.set(member, since)
  const leftMs = since + OFF_MS - performance.now()
  if (leftMs > 0) return `  ${member.name} is off, and is switched on again in ${Math.ceil(leftMs / 1000)} s.`
  await member.start()
  return `  ${member.name} is switched on again.`
}
