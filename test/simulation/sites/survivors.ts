/**
 * Simulates a site that loses its primary, but not all of its members. Each standby host keeps its agent, its server, both or neither, and the DCS
 * may be away. If the site cannot elect a leader, its partner is promoted, or in the mirror case is not. Then everything returns in any order.
 */
import { sectionOf } from '../../../src/cluster/text/json.ts'
import type { Violation } from '../checks/violations.ts'
import { holderOf } from '../faults/fault.ts'
import { bootHost, crashHost, freezeHost, killAgent, release } from '../faults/processes.ts'
import { STORE } from '../store/service.ts'
import type { Host } from '../world/host.ts'
import { editConfig, hostsOf, TwoSites, without } from './two-sites.ts'

const HEALING_MS = 400_000
const FATES = ['lost', 'lost', 'whole', 'whole', 'server', 'agent', 'frozen'] as const

export interface SurvivorsResult {
  readonly violation: Violation | null
  /** What has survived, and whether the DCS was away. It is empty if the site has failed over by itself. */
  readonly reached: readonly string[]
  readonly trace: readonly string[]
}

export async function loseSitePartly(
  seed: string,
  partner: 'promoted' | 'standby' | 'silent',
): Promise<SurvivorsResult> {
  const sites = new TwoSites(seed, 200)
  const { east, west, rng } = sites
  const hasPrimary = (site = east): boolean => site.singleWriter.writers().length > 0
  const until = async (what: string, condition: () => boolean): Promise<void> => {
    if (!(await east.until(condition, HEALING_MS))) east.violations.report('heals', `never ${what}`)
  }
  for (const host of hostsOf(east)) east.startAgent(host)
  await until('a first primary', hasPrimary)
  for (const host of hostsOf(west)) west.startAgent(host)
  await until('healthy', () => sites.illness(east) === null)
  // In quorum mode one standby of two cannot take over alone. Random fates would seldom leave a site so.
  const hasLoneVoter = hostsOf(east).length === 3 && rng.chance(0.4)
  if (hasLoneVoter)
    editConfig(east, (document) => ({ ...document, synchronous_mode: 'quorum', synchronous_node_count: 1 }))
  await east.run(60_000)

  const isDcsAway = !hasLoneVoter && rng.chance(0.5)
  const primary = holderOf(east)
  const fateOf = (host: Host): (typeof FATES)[number] => {
    if (host === primary) return isDcsAway && rng.chance(0.3) ? 'whole' : 'lost'
    if (!hasLoneVoter) return rng.pick(FATES)
    return host === hostsOf(east).find((one) => one !== primary) ? 'whole' : 'lost'
  }
  const fates = hostsOf(east).map((host) => [host, fateOf(host)] as const)
  const repairs = [
    ...fates.map(([host, fate]) => strike(sites, host, fate)),
    ...(isDcsAway ? hostsOf(east).map(({ name }) => east.network.cutBothWays(name, STORE)) : []),
  ]
  await east.run(rng.between(150_000, 200_000))
  const isLost = !hasPrimary()
  if (isLost) {
    if (partner === 'silent') for (const host of hostsOf(west)) freezeHost({ world: west, rng }, host)
    if (partner === 'promoted') {
      editConfig(west, without('standby_cluster'))
      await until('a promoted partner', () => hasPrimary(west))
    }
    for (const repair of repairs) east.scheduler.after(rng.chance(0.5) ? 0 : rng.between(0, 40_000), repair)
    if (partner !== 'standby') await east.run(200_000)
    if (partner === 'silent') {
      if (hasPrimary())
        east.violations.report('one writable primary', 'it has opened beside a partner that may be promoted')
      editConfig(east, (document) => ({
        ...document,
        partner_site: { ...sectionOf(document, 'partner_site'), keep_open: true },
      }))
    }
    if (partner !== 'promoted') await until('a primary again', hasPrimary)
  }
  const reached = isLost ? fates.map(([, fate]) => `${fate}, ${isDcsAway ? 'without' : 'with'} DCS`) : []
  const result = { violation: east.violations.found[0] ?? null, reached, trace: [...east.trace.lines()] }
  sites.close()
  return result
}

/** @returns a function that repairs the host */
function strike({ east, rng }: TwoSites, host: Host, survives: (typeof FATES)[number]): () => void {
  if (survives === 'frozen') return freezeHost({ world: east, rng }, host)
  if (survives === 'lost') crashHost(east, host)
  if (survives === 'agent') host.server.kill()
  if (survives !== 'server') return () => bootHost(east, host)
  killAgent(east, host, true)
  return () => release(east, host)
}
