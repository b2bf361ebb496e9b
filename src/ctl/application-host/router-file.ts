// An application host has no agent and no access to the DCS, so `matriarchctl` uses the configuration file of `matriarch router` there.
// It reads where the members are, and how to verify their certificates. The router's credentials are never read, because every
// request that is made with this file is one that the members answer without a password.
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { namesText } from '../../cluster/text/quantities.ts'
import { Section } from '../../config/sections/section.ts'
import type { RestAccess } from '../configuration/configuration.ts'
import { CtlError } from '../errors.ts'
import type { Session } from '../session.ts'

export interface Site {
  readonly scope: string
  readonly agentUrls: readonly string[]
}

export interface RoutedCluster {
  /** The cluster's key under `clusters`. */
  readonly key: string
  /** The sites that the user may mean, with the router's own site first. */
  readonly sites: readonly [Site, ...Site[]]
  readonly rest: RestAccess
  readonly serverCa: string | null
}

export function isRouterFile(document: JsonObject): boolean {
  return isObject(document['clusters'])
}

/**
 * @param name the cluster that the user has named, which may be that of the partner site
 * @throws {CtlError} unless the file has exactly one such cluster, with valid addresses
 */
export function routedCluster(file: string, document: JsonObject, name: string | null): RoutedCluster {
  const clusters = new Section(document, [], []).section('clusters')
  const scopes = Object.keys(clusters.document)
  const partnerOf = (scope: string): string => clusters.section(scope).section('partner').text('cluster') ?? scope
  const [scope, second] =
    name !== null && scopes.includes(name) ? [name] : scopes.filter((one) => name === null || partnerOf(one) === name)
  if (scope === undefined || second !== undefined)
    throw new CtlError(
      scopes.length === 0
        ? `${file}: clusters: names no cluster`
        : `${file} has ${name === null ? 'several clusters' : `no cluster ${name}`}: name ${namesText(scopes, 'or')}`,
    )
  const route = clusters.section(scope)
  const siteOf = (cluster: string, section: Section, key: string): Site => {
    const agentUrls = [section.list('members') ?? [], section.text('discover') ?? []].flat()
    if (agentUrls.length > 0 && agentUrls.every((url) => /^https?:/.test(url) && URL.canParse(url)))
      return { scope: cluster, agentUrls }
    throw new CtlError(
      `${file}: clusters.${scope}.${key}: is ${JSON.stringify(agentUrls)}, but addresses such as https://host:8008 are expected`,
    )
  }
  const own = siteOf(scope, route, 'members')
  const partner = route.get('partner') ? [siteOf(partnerOf(scope), route.section('partner'), 'partner.members')] : []
  const [first = own, ...others] = [own, ...partner].filter((site) => name === null || site.scope === name)
  const tls = route.section('tls')
  return {
    key: scope,
    sites: [first, ...others],
    rest: {
      credentials: null,
      insecure: tls.text('ca') === null,
      cacert: tls.text('ca'),
      certfile: tls.text('cert'),
      keyfile: tls.text('key'),
      keyfilePassword: tls.text('key_password'),
    },
    serverCa: route.section('sessions').text('server_ca') ?? route.section('pgbouncer').text('server_ca'),
  }
}

/** The output of a command has to say what this file does not let it see. */
const UNSEEN = "With the router's file, the DCS and any silent member are seen only through the agents that answer."

/** What the output of a command lacks on an application's host, as lines of text. It is empty on a member. */
export function noDcsAccessNotice({ config }: Pick<Session, 'config'>): string {
  return config.router ? `${UNSEEN}\nRun doctor, and every command that changes something, on a member.\n` : ''
}

/** The same as a field of a JSON document. */
export function noDcsAccessField({ config }: Pick<Session, 'config'>): { readonly unseen?: string } {
  return config.router ? { unseen: UNSEEN } : {}
}
