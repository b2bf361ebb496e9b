// Configures `matriarchctl` on an application's host. Such a host has no agent's file and no access to the DCS, only the file of `matriarch
// router`, which names the members' REST addresses.
import { leaderMember } from '../../cluster/keys/view.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { realFiles } from '../../config/files.ts'
import { withSecrets } from '../../config/secret-files.ts'
import { withBudget } from '../../ports/clock.ts'
import {
  type ConfigurationRequest,
  type CtlConfiguration,
  isReadable,
  loadConfiguration,
} from '../configuration/configuration.ts'
import { CtlError } from '../errors.ts'
import type { MemberApi, Session } from '../session.ts'
import { readViewFromMembers } from './relayed-store.ts'
import { isRouterFile, type RoutedCluster, routedCluster, type Site } from './router-file.ts'

const ROUTER_FILE = '/etc/matriarch/router.yml'
/** The time limit for asking a site whether it has a primary. */
const SITE_MS = 3000

type Request = ConfigurationRequest &
  Pick<Session, 'clock' | 'signal'> & { members(config: CtlConfiguration): MemberApi }

/**
 * Returns the configuration from the router's file, if the user has named that file, or if it is at its usual place and nothing else leads to a
 * cluster. Otherwise it returns `loaded`.
 * @throws {CtlError} if the file cannot be read, or does not have the cluster
 */
export async function withRouterFile(
  loaded: CtlConfiguration,
  request: Request,
  cluster: string | null,
): Promise<CtlConfiguration> {
  const { configFile, program, files = realFiles } = request
  if (loaded.store.kind !== null || loaded.agentUrls.length > 0 || loaded.observerUrl !== undefined) return loaded
  const file = configFile ?? ROUTER_FILE
  if (configFile === null) {
    if ((await files.kind(file).catch(() => 'missing')) !== 'file') return loaded
    if (!(await isReadable(file, files)))
      throw new CtlError(
        `${file} is there, but you may not read it: run this as the user of the router (sudo -u postgres ${program} ...), or name a copy without its credentials with -c`,
      )
  }
  const { document } = configFile === null ? await loadConfiguration({ ...request, configFile: file }) : loaded
  if (!isRouterFile(document)) return loaded
  const { sites, rest, serverCa } = await withKeyPassword(file, document, cluster ?? loaded.scope)
  const config = {
    ...loaded,
    foundFile: configFile === null ? file : null,
    router: { serverCa },
    rest: { ...rest, insecure: rest.insecure || request.insecure, asRouter: true },
  }
  const site = sites.length > 1 ? await siteWithPrimary(request, request.members(config), sites) : null
  return { ...config, ...(site ?? sites[0]) }
}

/** Of the router's secrets, only the password of this cluster's client key is read. The user may have no right to read the other files. */
async function withKeyPassword(file: string, written: JsonObject, name: string | null): Promise<RoutedCluster> {
  const { key } = routedCluster(file, written, name)
  const document = await withSecrets(written, [['clusters', key, 'tls', 'key_password']]).catch((error: unknown) => {
    throw new CtlError(`${file}: ${errorText(error)}`)
  })
  return routedCluster(file, document, name)
}

/** The router moves to the partner site when that site is promoted, so the user means the site that has the primary now. */
async function siteWithPrimary(
  { clock, signal }: Request,
  members: MemberApi,
  sites: readonly Site[],
): Promise<Site | null> {
  for (const site of sites) {
    const read = await withBudget(clock, SITE_MS, signal, (budget) =>
      readViewFromMembers({ members, clock }, site, budget),
    )
    if (read.kind === 'done' && leaderMember(read.value)?.data.role === 'primary') return site
  }
  return null
}
