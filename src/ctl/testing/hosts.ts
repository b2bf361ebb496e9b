import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JsonObject } from '../../cluster/text/json.ts'
import { printYaml } from '../../config/yaml/yaml-print.ts'
import { newHostCertificate, validityFrom } from '../../system/host-files.ts'
import { newAuthority } from '../../system/x509.ts'
import type { RaftMember } from '../session.ts'
import { memberKey, type TestWorld, testWorld } from './world.ts'

export const ADDRESSES = { db1: '192.0.2.11', db2: '192.0.2.12', db3: '192.0.2.13' } as const
/** The current time in `testWorld`. */
export const NOW_MS = Date.parse('2030-05-01T10:14:00Z')

export interface HostsWorld {
  readonly world: TestWorld
  readonly folder: string
  /** The agents' files, by name. */
  readonly documents: Readonly<Record<string, JsonObject>>
  voters: readonly RaftMember[]
  /** Runs the tool with the configuration file of db1. */
  readonly run: TestWorld['run']
}

/** A cluster as `matriarch init` makes it, with real certificates in a new folder below `parent`. db2 leads. */
export async function hostsWorld(parent: string, issuedMs = NOW_MS): Promise<HostsWorld> {
  const folder = mkdtempSync(join(parent, 'hosts-'))
  const authority = await newAuthority('orders CA', validityFrom(issuedMs))
  const put = (directory: string, files: Readonly<Record<string, string>>): void => {
    mkdirSync(join(folder, directory))
    for (const [name, text] of Object.entries(files))
      writeFileSync(join(folder, directory, name), text, { mode: 0o600 })
  }
  put('ca', { 'ca.crt': authority.certificate, 'ca.key': authority.key })
  const hosts = Object.entries(ADDRESSES).map(([name, address]) => ({ name, address }))
  for (const host of hosts) {
    const { certificate, key } = await newHostCertificate(authority, host, issuedMs)
    put(host.name, { 'ca.crt': authority.certificate, 'server.crt': certificate, 'server.key': key })
  }
  const documents = Object.fromEntries(
    hosts.map(({ name, address }) => [name, agentFile(join(folder, name), name, address)]),
  )
  const rules = ['replication replicator', 'all all'].flatMap((who) =>
    hosts.map(({ address }) => `hostssl ${who} ${address}/32 scram-sha-256`),
  )
  const world = testWorld({
    orders: {
      initialize: '7412345678901234567',
      leader: 'db2',
      config: {
        synchronous_mode: 'quorum',
        postgresql: { pg_hba: [...rules, 'hostssl all all samenet scram-sha-256'] },
      },
      ...Object.fromEntries(hosts.map(({ name, address }) => [`members/${name}`, memberKey(address)])),
    },
  })
  world.files['/db1.yml'] = printYaml(documents['db1'] ?? {})
  world.storeSection = 'raft'
  world.env = {}
  const made: HostsWorld = {
    world,
    folder,
    documents,
    voters: hosts.map(({ address }) => ({
      address: `${address}:2380`,
      isVoter: true,
      isLeader: false,
      isThere: true,
      match: 1,
    })),
    async run(...argv) {
      const outcome = await world.run('-c', '/db1.yml', ...argv)
      for (const { key, value } of world.written.splice(0))
        world.clusters.set('orders', { ...world.clusters.get('orders'), [key]: value })
      return outcome
    },
  }
  world.raft = {
    ...world.raft,
    status: async () => ({
      self: '192.0.2.11:2380',
      role: 'leader',
      leader: null,
      term: 1,
      committed: 1,
      applied: 1,
      logLength: 1,
      members: made.voters,
    }),
    async change(_action, address) {
      made.voters = made.voters.filter((one) => one.address !== address)
      return { kind: 'under way' }
    },
  }
  return made
}

function agentFile(directory: string, name: string, address: string): JsonObject {
  const [cacert, cert, key] = [join(directory, 'ca.crt'), join(directory, 'server.crt'), join(directory, 'server.key')]
  const verified = { username: 'postgres', sslmode: 'verify-full', sslrootcert: cacert }
  return {
    scope: 'orders',
    name,
    tags: { nofailover: true },
    restapi: { listen: '0.0.0.0:8008', connect_address: `${address}:8008`, certfile: cert, keyfile: key },
    ctl: { cacert },
    raft: { self_addr: `${address}:2380`, partner_addrs: ['192.0.2.12:2380'], password: 'secret', cacert, cert, key },
    postgresql: {
      listen: '0.0.0.0:5432',
      connect_address: `${address}:5432`,
      data_dir: '/data',
      authentication: { superuser: verified, replication: verified },
      parameters: { ssl: 'on', ssl_cert_file: cert, ssl_key_file: key },
    },
  }
}
