import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isObject } from '../../../src/cluster/text/json.ts'
import { mergedEvents } from '../../../src/diagnostics/incidents/events.ts'
import { findIncidents } from '../../../src/diagnostics/incidents/find-incidents.ts'
import type { Incident } from '../../../src/diagnostics/incidents/incident.ts'
import { incidentText, incidentTitle } from '../../../src/diagnostics/incidents/print.ts'
import { JournalDisk } from '../checks/journals.ts'
import { Rng } from '../engine/random.ts'
import { holderOf } from '../faults/fault.ts'
import { bootHost, crashHost } from '../faults/processes.ts'
import type { Host } from '../world/host.ts'
import type { World } from '../world/world.ts'
import { editConfig, hostsOf, TwoSites, without } from './two-sites.ts'

const SEEDS = Number(process.env['SITE_SEEDS'] ?? 4)
const LIMIT_MS = 400_000
const REST_MS = 90_000

/** Two sites whose members keep real journals. */
class JournalledSites {
  readonly sites: TwoSites
  readonly #disks = new Map<Host, JournalDisk>()

  constructor(seed: string) {
    this.sites = new TwoSites(seed, 0, (journal, host) => {
      const disk = this.#disks.get(host) ?? new JournalDisk(host, new Rng(seed))
      this.#disks.set(host, disk)
      return disk.open(journal)
    })
  }

  /** Returns the incidents that begin between `act` and some time after `isDone`. */
  async after(site: World, act: () => void, isDone: () => boolean): Promise<readonly Incident[]> {
    const since = Math.min(...hostsOf(site).map(({ clock }) => clock.wallMs()))
    act()
    assert.ok(await site.until(isDone, LIMIT_MS))
    await site.run(REST_MS)
    const journals = hostsOf(site).map((host) => ({ member: host.name, records: this.#disks.get(host)?.records ?? [] }))
    return findIncidents(mergedEvents(journals)).filter(({ from }) => from >= since)
  }
}

function assertTitles(stories: readonly Incident[], wanted: RegExp): void {
  const titles = stories.map((story) => incidentTitle(story).replace(/ at .*/, ''))
  assert.match(titles.join(', '), wanted, stories.map((story) => incidentText(story)).join('\n'))
}

function demote(site: World, more: { readonly rejoined?: readonly string[] } = {}): void {
  editConfig(site, (document) => {
    const source = document['partner_site']
    return { ...document, standby_cluster: { ...(isObject(source) && source), ...more } }
  })
}

for (let seed = 1; seed <= SEEDS; seed++)
  test(`why tells the demotion, promotion and rejoin of a site apart from its failovers (seed ${seed})`, async (t) => {
    const world = new JournalledSites(String(seed))
    const { sites } = world
    const { east, west } = sites
    t.after(() => sites.close())
    const writes = (site: World) => (): boolean => site.singleWriter.writers().length > 0
    const isLedBy = (site: World) => (): boolean => sites.illness(site) === null
    const start = (site: World) => (): void => hostsOf(site).forEach((host) => site.startAgent(host))
    const promote = (site: World) => (): void => editConfig(site, without('standby_cluster'))
    const rejoin = (site: World) => (): void => demote(site, { rejoined: [] })
    const failOver = async (site: World, primarySite: World): Promise<void> => {
      if (hostsOf(site).length < 3) return
      const leader = holderOf(site) ?? assert.fail()
      const isReplaced = (): boolean => (holderOf(site) ?? leader) !== leader
      assertTitles(await world.after(site, () => crashHost(site, leader), isReplaced), /^Failover$/)
      await world.after(site, () => bootHost(site, leader), isLedBy(primarySite))
    }
    await world.after(east, start(east), writes(east))
    await world.after(west, start(west), isLedBy(east))

    assertTitles(
      await world.after(
        east,
        () => demote(east),
        () => !writes(east)(),
      ),
      /^Demotion of the site$/,
    )
    assertTitles(await world.after(west, promote(west), isLedBy(west)), /^Promotion of the site$/)
    if (seed % 2 === 0) await failOver(east, west)
    assertTitles(
      await world.after(east, rejoin(east), () => sites.kept.size > 0 && isLedBy(west)()),
      /^Rejoin of the site$/,
    )
    await failOver(east, west)
    await failOver(west, west)

    for (const host of hostsOf(west)) crashHost(west, host)
    assertTitles(await world.after(east, promote(east), writes(east)), /^Promotion of the site$/)
    for (const host of hostsOf(west)) bootHost(west, host)
    await west.run(REST_MS)
    assertTitles(await world.after(west, rejoin(west), isLedBy(east)), /^Rejoin of the site$/)
  })
