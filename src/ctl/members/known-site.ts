import { sitesOf } from '../../cluster/settings/sites.ts'
import type { Snapshot } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'

/** @throws {CtlError} where `--site` names a site that no member of these clusters has */
export function requireKnownSite(site: string | null | undefined, snapshots: readonly Snapshot[]): void {
  const sites = sitesOf(snapshots.flatMap(({ groups }) => groups.flatMap(({ view }) => view.members)))
  if (site === null || site === undefined || sites.includes(site)) return
  const known = sites.length > 0 ? `its sites are ${sites.join(', ')}` : 'no member has a site'
  throw new CtlError(
    `Site ${site} does not exist in cluster ${snapshots.map(({ cluster }) => cluster).join(', ')}: ${known}`,
  )
}
