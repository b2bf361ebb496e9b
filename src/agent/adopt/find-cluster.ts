import { connect } from 'node:net'
import type { ClusterView } from '../../cluster/keys/view.ts'
import { readStatusDocument } from '../../cluster/reports/member-status.ts'
import { joinHostPort, splitHostPort } from '../../cluster/text/host-port.ts'
import { isObject, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { textForm } from '../../cluster/text/values.ts'
import { VERSION } from '../../cluster/version.ts'
import { withSecrets } from '../../config/secret-files.ts'
import { storeConfig, storePrefix } from '../../config/sections/section-store.ts'
import { parseRaftOptions } from '../../dcs/raft/index.ts'
import { selectStore } from '../../dcs/select.ts'
import { createHttpClient } from '../../http/client.ts'
import { withBudget } from '../../ports/clock.ts'
import { parseConninfo } from '../../postgres/connection/conninfo.ts'
import { RaftClient } from '../../raft/client/client.ts'
import { openTls } from '../../raft/transport/trust.ts'
import { systemClock } from '../../system/clock.ts'
import { COMMAND_DEPS, readAndClose } from '../dcs-client.ts'
import { sectionAt } from './document.ts'
import type { FoundCluster } from './facts.ts'

/* Tells `matriarch adopt` what already exists of the cluster: its keys in the DCS, its Raft voters, and an agent on this host. */

const STORE_MS = 15_000
const CONNECT_MS = 5000
const REST_MS = 5000
const never = new AbortController().signal

/** Reads the cluster from the configured DCS, as a client that is no member. Throws if the DCS does not answer. */
export async function findCluster(fileDocument: JsonObject): Promise<FoundCluster> {
  const document = await withSecrets(fileDocument)
  const view = await readStore(document)
  // A leader that has published no address counts as none, because an empty host would mean this host.
  const leader = view.members.find(({ name, data }) => name === view.leader?.name && data.connUrl !== null)
  const addressOf = (url: string | null): { host: string; port: string } => {
    const found = parseConninfo(url ?? '')
    return { host: found?.['host'] ?? '', port: found?.['port'] ?? '5432' }
  }
  const leaderAddress = leader ? { name: leader.name, ...addressOf(leader.data.connUrl) } : null
  return {
    // The DCS key `initialize` holds the system identifier, and is empty while a bootstrap runs.
    systemIdentifier: view.initialize || null,
    members: view.members.map(({ name, data }) => ({ name, host: addressOf(data.connUrl).host })),
    leader: leaderAddress,
    leaderConnectError: leaderAddress && (await tcpConnectError(leaderAddress.host, Number(leaderAddress.port))),
    voters: await votersOf(document),
  }
}

async function readStore(document: JsonObject): Promise<ClusterView> {
  const scope = textForm(document['scope'] ?? '')
  const namespace = textForm(document['namespace'] ?? 'service')
  const selected = selectStore(
    storeConfig(document),
    {
      name: scope,
      scope,
      group: null,
      prefix: storePrefix(namespace, scope, null),
      mode: 'client',
      timing: { ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: STORE_MS },
    },
    COMMAND_DEPS,
  )
  if (selected.kind === 'problems') throw new Error(selected.problems[0]?.message)
  const view = await readAndClose(selected.store, STORE_MS)
  if (typeof view === 'string') throw new Error(`The DCS does not answer: ${view}`)
  return view
}

const RaftStatus = s.lazy(() => s.object({ members: s.listOf(s.object({ address: s.text, voter: s.flag })) }))

/** Returns the addresses of the voters of the embedded Raft. The list is empty with any other DCS, or if the `raft` section is invalid. */
async function votersOf(document: JsonObject): Promise<readonly string[]> {
  if (!isObject(document['raft'])) return []
  const parsed = parseRaftOptions(document['raft'])
  if (parsed.kind === 'problems') return []
  const { selfAddress, partners, password, tls } = parsed.options
  const files = openTls(tls, COMMAND_DEPS)
  if (typeof files === 'string') throw new Error(files)
  const addresses = [...(selfAddress === null ? [] : [selfAddress]), ...partners]
  const client = await RaftClient.create({ addresses, password, tls: files }, COMMAND_DEPS)
  try {
    const asked = await withBudget(systemClock, STORE_MS, never, (budget) => client.ask({ do: 'status' }, budget))
    if (asked.kind !== 'answer') throw new Error(`The Raft group does not answer: ${asked.reason}`)
    return s.readFields(RaftStatus, asked.body).members.flatMap(({ address, voter }) => (voter ? [address] : []))
  } finally {
    await client.close()
  }
}

/** Returns why a TCP connection fails, or `null` if it succeeds. */
export function tcpConnectError(host: string, port: number): Promise<string | null> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: CONNECT_MS })
    const end = (reason: string | null): void => {
      socket.destroy()
      resolve(reason)
    }
    socket.once('connect', () => end(null))
    socket.once('timeout', () => end('no answer'))
    socket.once('error', (error) => end((error as NodeJS.ErrnoException).code ?? error.message))
  })
}

/** Returns the status document of the agent that runs with this configuration, or `null` if none answers. */
export async function agentReport(document: JsonObject): Promise<JsonObject | null> {
  const restapi = sectionAt(document, 'restapi')
  const { host, port } = splitHostPort(textForm(restapi['connect_address'] ?? ''), 8008)
  const scheme = restapi['certfile'] === undefined ? 'http' : 'https'
  // The certificate is not verified, because this request only reads the agent's state.
  const client = createHttpClient(
    { userAgent: `Matriarch/${VERSION}`, tls: () => ({ kind: 'tls', settings: { rejectUnauthorized: false } }) },
    systemClock,
  )
  try {
    const url = `${scheme}://${joinHostPort(host, port)}/patroni`
    const answer = await withBudget(systemClock, REST_MS, never, (budget) =>
      client.request({ method: 'GET', url }, budget),
    )
    const report = answer.kind === 'response' ? parseJson(answer.body) : null
    const isOurs = isObject(report) && readStatusDocument(report)?.patroni.name === textForm(document['name'] ?? '')
    return isOurs ? report : null
  } catch {
    return null
  } finally {
    client.close()
  }
}
