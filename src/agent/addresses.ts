// The addresses at which other hosts reach this member.

import { joinHostPort, splitHostPort } from '../cluster/text/host-port.ts'
import type { Identity } from '../ha/world.ts'
import type { AgentParts } from './parts.ts'

const POSTGRES_PORT = 5432

type Parts = Pick<AgentParts, 'settings' | 'server'>

function connectAddress({ settings, server }: Parts): string {
  return settings.config.postgresql.connectAddress ?? server.ports.sql.clientAddress
}

export function serverAddress(parts: Parts): { readonly host: string; readonly port: number } {
  const { host, port } = splitHostPort(connectAddress(parts), POSTGRES_PORT)
  return { host, port: Number(port) }
}

/** The URLs in the member key (spec dcs.md 2.5). */
export function publishedUrls(parts: Parts): Pick<Identity, 'connUrl' | 'apiUrl' | 'proxyUrl'> {
  const { postgresql, restapi } = parts.settings.config
  const postgresUrl = (address: string): string => {
    const { host, port } = splitHostPort(address, POSTGRES_PORT)
    return `postgres://${joinHostPort(host, port)}/${postgresql.database}`
  }
  return {
    connUrl: postgresUrl(connectAddress(parts)),
    apiUrl: `${restapi.certfile === null ? 'http' : 'https'}://${restapi.connectAddress}/patroni`,
    proxyUrl: postgresql.proxyAddress === null ? null : postgresUrl(postgresql.proxyAddress),
  }
}
