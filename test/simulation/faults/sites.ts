import { CROSS_SITE_MODES } from '../../../src/cluster/settings/sites.ts'
import { Rng } from '../engine/random.ts'
import type { WorldOptions } from '../world/options.ts'

/** Spreads the members over sites. It has a random generator of its own, so that the seed draws everything else as it does without sites. */
export function withSites(options: WorldOptions): WorldOptions {
  const rng = new Rng(`sites/${options.seed}`)
  const names = ['east', 'west', 'north'].slice(0, rng.pick([2, 2, 3]))
  const sited = options.members.filter(() => rng.chance(0.9))
  // With a mode that ends in `_only`, a strict cluster may rightly never take writes.
  const modes = CROSS_SITE_MODES.filter(
    (mode) => !options.dynamicConfig['synchronous_mode_strict'] || !mode.endsWith('_only'),
  )
  return {
    ...options,
    sites: Object.fromEntries(sited.map((member) => [member, rng.pick(names)])),
    dynamicConfig: { ...options.dynamicConfig, synchronous_cross_site: rng.pick(modes) },
  }
}

export function siteOf({ sites }: Pick<WorldOptions, 'sites'>, member: string): { readonly site?: string } {
  const site = sites?.[member]
  return site === undefined ? {} : { site }
}
