import { join } from 'node:path'
import { buildRelease } from '../../harness/checkouts.ts'
import type { Cluster } from '../../harness/cluster.ts'
import type { Member } from '../../harness/member.ts'
import { Patroni } from '../../harness/patroni.ts'

export const TODAY = 'today'
export const PATRONI = 'patroni'

/**
 * @param agent `TODAY`, `PATRONI` or the commit of a release
 * @returns a function that makes this agent run a member, from the member's next start on
 */
export async function provide(agent: string, cluster: Cluster): Promise<(member: Member) => void> {
  if (agent === TODAY) return (member) => member.useAgent([cluster.programs.agent, '{cfg}'])
  if (agent === PATRONI) {
    const patroni = new Patroni(cluster)
    return (member) => patroni.assign(member, 'patroni')
  }
  const folder = join(cluster.folder, `release-${agent}`)
  await buildRelease(agent, folder)
  return (member) => member.useAgent([join(folder, 'bin/matriarch'), '{cfg}'])
}
