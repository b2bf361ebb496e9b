import type { Member } from '../test/harness/member.ts'
import { type Bench, HEAL_MS } from './bench.ts'
import type { Figures } from './run.ts'
import { loseHosts, type Scenario } from './scenarios.ts'

const SITES = ['east', 'east', 'west', 'west', 'north']

export const SITE_LOST: Scenario = {
  name: 'site-lost',
  repeats: true,
  members: SITES.length,
  stores: ['etcd3', 'raft'],
  isLossless: true,
  settings: {
    synchronous_mode: 'quorum',
    synchronous_mode_strict: true,
    synchronous_node_count: 2,
    synchronous_cross_site: 'remote_only',
  },
  prepare: async ({ cluster: { members } }) => {
    for (const [i, { config }] of members.entries()) config['site'] = SITES[i] ?? null
  },
  run: loseSite,
}

/** The primary and the other member of its site fall silent at once. */
async function loseSite(bench: Bench): Promise<Figures> {
  const { cluster } = bench
  const neighbours = (member: Member): readonly Member[] =>
    cluster.members.filter((one) => one !== member && one.config['site'] === member.config['site'])
  const leader = await cluster.healthy(HEAL_MS)
  if (neighbours(leader).length === 0) {
    await leader.rest('POST', '/switchover', { leader: leader.name, candidate: cluster.members[0]?.name }, HEAL_MS)
    await bench.ready(SITE_LOST.settings ?? {})
  }
  return loseHosts(bench, 'silent', (old) => [old, ...neighbours(old)])
}
