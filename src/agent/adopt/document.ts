import { dirname, join } from 'node:path'
import { defaultReplication } from '../../cluster/settings/default-replication.ts'
import { joinHostPort, splitHostPort } from '../../cluster/text/host-port.ts'
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'
import { textAt } from '../../config/document-path.ts'
import { baseConfiguration, runningConfiguration } from '../../config/generated.ts'
import { mergePatch } from '../../config/merge.ts'
import { STORE_KINDS } from '../../config/sections/section-store.ts'
import type { FoundServer } from './facts.ts'

/*
 * Builds the configuration file for `matriarch adopt`, which puts a running PostgreSQL under an agent without a restart. The file has to
 * describe the server as it runs now, because the agent writes PostgreSQL's configuration from it.
 */

export const SUPERUSER = 'matriarch'
export const REPLICATION_USER = 'matriarch_replication'

export interface HostIdentity {
  readonly cluster: string
  readonly name: string
  /** The address at which the other hosts reach this one. */
  readonly address: string
  /** The network from which the agents may log in, in the syntax of pg_hba.conf. */
  readonly network: string
}

/**
 * Builds the first member's configuration from its running server, with new roles and passwords for the agents.
 * @param environment the document of `PATRONI_*` variables, which takes precedence
 * @param secret makes a new password
 */
export function firstConfiguration(
  server: FoundServer,
  { cluster, name, address, network }: HostIdentity,
  environment: JsonObject,
  secret: () => string,
): JsonObject {
  const hasStore = STORE_KINDS.some((kind) => kind !== 'raft' && kind in environment)
  const raft = {
    self_addr: joinHostPort(address, '2380'),
    partner_addrs: [],
    data_dir: '/var/lib/matriarch/raft',
    password: secret(),
  }
  const defaults: JsonObject = {
    scope: cluster,
    name,
    restapi: {
      listen: '0.0.0.0:8008',
      connect_address: joinHostPort(address, '8008'),
      authentication: { username: 'admin', password: secret() },
    },
    ...(hasStore ? {} : { raft }),
    postgresql: {
      authentication: {
        superuser: { username: SUPERUSER, password: secret() },
        replication: { username: REPLICATION_USER, password: secret() },
      },
    },
  }
  const given = mergePatch(defaults, environment)
  const superuser = sectionAt(given, 'postgresql', 'authentication', 'superuser')
  // The access rules are left out here, because `dynamicPart` puts them into the dynamic configuration.
  const running = { ...server.running, superuser, pgHba: [], pgIdent: [], pgHosts: [] }
  const generated = runningConfiguration(baseConfiguration({ name, address }, given), running, given)
  const { log: _log, tags: _tags, ...rest } = generated
  const dcs = sectionAt(generated, 'bootstrap', 'dcs')
  const { parameters: _parameters, ...postgresql } = sectionAt(generated, 'postgresql')
  return {
    ...rest,
    scope: cluster,
    bootstrap: { dcs: { ...dcs, ...dynamicPart(server, dcs, accessRulesFor(given, network)) } },
    postgresql: { ...postgresql, ...localPart(server, sectionAt(generated, 'postgresql'), address) },
  }
}

/**
 * Returns the dynamic configuration: the settings that all members share, and those that only the DCS can hold.
 * @param agentRules the pg_hba.conf rules for the agents' roles
 */
function dynamicPart(server: FoundServer, dcs: JsonObject, agentRules: readonly string[]): JsonObject {
  const { synchronous_standby_names: standbyNames = '', ...given } = sectionAt(dcs, 'postgresql', 'parameters')
  const doCommitsWait = textForm(standbyNames).trim() !== ''
  const parameters = doCommitsWait ? { ...given, synchronous_standby_names: standbyNames } : given
  const others = server.running.pgHba.filter((rule) => !agentRules.includes(rule))
  const rules = managesAccess(server) ? [...agentRules, ...others] : []
  // The user name maps are taken over only if pg_ident.conf is beside postgresql.conf, where the agent would write it.
  const maps = server.identFile === join(dirname(server.configFile), 'pg_ident.conf') ? server.running.pgIdent : []
  return {
    ...(doCommitsWait ? { synchronous_default: 'adopted' } : defaultReplication([])),
    // The agent would drop a slot that matches no member. Such a slot belongs to a standby that has not joined yet, or to a program.
    ...(server.slots.length > 0 ? { ignore_slots: server.slots.map(({ name, type }) => ({ name, type })) } : {}),
    postgresql: {
      ...sectionAt(dcs, 'postgresql'),
      use_pg_rewind: true,
      // pg_rewind needs either data checksums or `wal_log_hints`.
      parameters: { ...parameters, ...(server.hasChecksums ? {} : { wal_log_hints: 'on' }) },
      ...(rules.length > 0 ? { pg_hba: rules } : {}),
      ...(maps.length > 0 ? { pg_ident: maps } : {}),
      ...(server.running.pgHosts?.length ? { pg_hosts: server.running.pgHosts } : {}),
    },
  }
}

/**
 * Whether the agent can write the access rules for all hosts. It cannot if pg_hba.conf is not beside postgresql.conf, or if it refers to
 * other files, which the other hosts do not have.
 */
export function managesAccess({ hbaFile, configFile, running }: FoundServer): boolean {
  // This matches an include line, an `@file` reference, or a line that is continued with a backslash.
  const refers = /^include|(^|[\s,])@|\\$/
  return hbaFile === join(dirname(configFile), 'pg_hba.conf') && !running.pgHba.some((rule) => refers.test(rule))
}

/** Returns the pg_hba.conf rules for the agents' roles. They go to the top of the file, because the first matching rule decides. */
export function accessRulesFor(document: JsonObject, network: string): readonly string[] {
  const networks = network === 'samenet' ? [network] : ['samehost', network]
  const remote = networks.flatMap((from) => [
    `host all ${userOf(document, 'superuser')} ${from} scram-sha-256`,
    `host replication ${userOf(document, 'replication')} ${from} scram-sha-256`,
  ])
  // pgBackRest logs in only over the socket, where the usual `peer` rule refuses a role that is no user of the host. A superuser role that
  // the DBA chose keeps its existing rule.
  return userOf(document, 'superuser') === SUPERUSER ? [...remote, `local all ${SUPERUSER} scram-sha-256`] : remote
}

export function userOf(document: JsonObject, kind: 'superuser' | 'replication'): string {
  return textForm(sectionAt(document, 'postgresql', 'authentication', kind)['username'] ?? '')
}

/** Returns the local settings: where this server has its files, and where it listens. */
function localPart(server: FoundServer, postgresql: JsonObject, address: string): JsonObject {
  const { listen_addresses: addresses, port } = Object.fromEntries(
    server.running.settings.map(({ name, value }) => [name, value]),
  )
  const folder = dirname(server.configFile)
  const defaultPaths: Readonly<Record<string, string>> = {
    config_file: server.configFile,
    hba_file: join(folder, 'pg_hba.conf'),
    ident_file: join(folder, 'pg_ident.conf'),
    hosts_file: join(folder, 'pg_hosts.conf'),
  }
  // A parameter that only names a file's default path is left out.
  const parameters = Object.entries(sectionAt(postgresql, 'parameters')).filter(
    ([name, value]) => defaultPaths[name] !== value,
  )
  return {
    data_dir: server.dataDir,
    listen: `${reachableListenAddresses(addresses ?? '', address)}:${port ?? '5432'}`,
    connect_address: joinHostPort(address, port ?? '5432'),
    ...(folder === server.dataDir || !server.mayWriteConfiguration ? {} : { config_dir: folder }),
    ...(parameters.length > 0 ? { parameters: Object.fromEntries(parameters) } : {}),
  }
}

/** Adds the host's address if the server listens only on loopback, because other hosts could not take a base backup of such a server. */
function reachableListenAddresses(listenAddresses: string, address: string): string {
  const hosts = listenAddresses.split(',').map((one) => one.trim())
  const isLoopbackOnly = hosts.every((one) => /^(localhost|::1|127\..*|)$/.test(one))
  if (!isLoopbackOnly || /^(::1|127\.)/.test(address)) return listenAddresses || 'localhost'
  return `localhost,${address}`
}

/** The values in which a joining member differs from the others. */
export interface JoiningHost {
  readonly name: string
  readonly address: string
  /** The standby that already runs here, or `null` if the agent copies the leader. */
  readonly server: FoundServer | null
  readonly dataDir: string
  readonly binDir: string
  readonly voters: readonly string[]
}

/** Builds a joining member's configuration from another member's, with this host's name, addresses and paths. */
export function joiningConfiguration(other: JsonObject, host: JoiningHost): JsonObject {
  const { server, address } = host
  const postgresql = sectionAt(other, 'postgresql')
  const restapi = sectionAt(other, 'restapi')
  const otherAddress = splitHostPort(textForm(postgresql['connect_address'] ?? ''), 5432)
  const withOwnHost = (value: Json | undefined): string => {
    const { port } = splitHostPort(textForm(value ?? ''), null)
    return joinHostPort(address, port)
  }
  // In a list of listen addresses, only the other member's own address is replaced, so `localhost` and wildcards stay.
  const withOwnListen = (value: Json | undefined): string => {
    const { host: hosts, port } = splitHostPort(textForm(value ?? ''), 5432)
    const replaced = hosts.split(',').map((one) => (one === otherAddress.host ? address : one))
    return `${replaced.join(',')}:${port}`
  }
  const { config_dir: configDir, parameters, ...sharedKeys } = postgresql
  const raft = isObject(other['raft']) ? other['raft'] : null
  const port = splitHostPort(textForm(raft?.['self_addr'] ?? ''), 2380).port
  const self = joinHostPort(address, port)
  return {
    ...other,
    name: host.name,
    restapi: {
      ...restapi,
      listen: withOwnListen(restapi['listen']),
      connect_address: withOwnHost(restapi['connect_address']),
    },
    ...(raft
      ? {
          raft: {
            ...raft,
            self_addr: self,
            partner_addrs: raftPartnerAddresses(host.voters, self),
            ...(raft['bind_addr'] === undefined ? {} : { bind_addr: withOwnListen(raft['bind_addr']) }),
          },
        }
      : {}),
    postgresql: {
      ...sharedKeys,
      ...(server
        ? localPart(server, postgresql, address)
        : {
            listen: withOwnListen(postgresql['listen']),
            connect_address: withOwnHost(postgresql['connect_address']),
            ...(configDir === undefined ? {} : { config_dir: configDir }),
            ...(parameters === undefined ? {} : { parameters }),
          }),
      data_dir: host.dataDir,
      bin_dir: host.binDir,
    },
  }
}

/** Returns `raft.partner_addrs` for the Raft voter at the address `own`. */
export function raftPartnerAddresses(voters: readonly string[], own: string): string[] {
  return voters.filter((voter) => voter !== own).sort()
}

/** Returns the section at that path, or an empty one. */
export function sectionAt(document: JsonObject, ...path: readonly string[]): JsonObject {
  return path.reduce<JsonObject>((inner, key) => {
    const found = inner[key]
    return isObject(found) ? found : {}
  }, document)
}

export function dataDirOf(document: JsonObject): string {
  return textAt(document, ['postgresql', 'data_dir'])
}
