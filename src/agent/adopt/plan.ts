import { join } from 'node:path'
import { slotName } from '../../cluster/connections/slot-name.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'
import { accessRulesFor, dataDirOf, managesAccess, raftPartnerAddresses, sectionAt, userOf } from './document.ts'
import type { Facts, FoundCluster, FoundServer } from './facts.ts'

/*
 * Plans `matriarch adopt`, which puts a running, unmanaged PostgreSQL server under an agent without restarting it, or joins this host to a
 * cluster.
 */

/** Each step can be repeated, and an interruption between two steps leaves PostgreSQL running. */
export type Step =
  | { readonly kind: 'write configuration'; readonly path: string }
  /** Adds the Raft voters that have joined since to `raft.partner_addrs` in this host's file. */
  | { readonly kind: 'name partners'; readonly path: string; readonly addresses: readonly string[] }
  | { readonly kind: 'create roles'; readonly names: readonly string[] }
  /** Adds rules for the agents' roles to pg_hba.conf. */
  | { readonly kind: 'let roles in'; readonly file: string; readonly rules: readonly string[] }
  /** Moves away a new, empty server, as packages create it, to make room for a copy of the leader. */
  | { readonly kind: 'stop and move aside'; readonly dataDir: string; readonly unit: string | null }
  | { readonly kind: 'start agent' }
  /** Takes PostgreSQL away from its systemd unit, which afterwards neither starts nor stops the server. */
  | { readonly kind: 'release'; readonly unit: string }
  /** Drops the slot through which a standby streamed before its adoption, which would retain WAL for ever. */
  | { readonly kind: 'drop slot'; readonly slot: string }

export interface SettingChange {
  readonly name: string
  readonly from: string
  readonly to: string
}

export type Verdict =
  | { readonly kind: 'refused'; readonly reasons: readonly string[] }
  | {
      readonly kind: 'plan'
      readonly steps: readonly Step[]
      /** The settings that take effect at the next restart of PostgreSQL. */
      readonly afterRestart: readonly SettingChange[]
      /** Further remarks for the DBA. */
      readonly notes: readonly string[]
    }

/** `network` is where the agents' roles may log in from, in the syntax of pg_hba.conf. */
export function planAdoption(facts: Facts, network: string): Verdict {
  const reasons = refusals(facts)
  if (reasons.length > 0) return { kind: 'refused', reasons }
  const { server } = facts
  const steps = [...configurationSteps(facts), ...serverSteps(facts, network)]
  return {
    kind: 'plan',
    steps,
    afterRestart: server && !replacesFreshInstall(facts) ? settingsAfterRestart(server, facts.file.document) : [],
    notes: notes(facts),
  }
}

/** Why the adoption must not begin. Nothing is refused if an agent already runs, because the command then only completes an earlier run. */
function refusals({ server, isDataDirEmpty, file, cluster, isJoining, agentRuns }: Facts): readonly string[] {
  if (agentRuns) return []
  const { document, path } = file
  const dataDir = dataDirOf(document)
  if (!server && !isDataDirEmpty)
    return [`There are data in ${dataDir}, but no PostgreSQL runs on them: start it first, or move them away`]
  if (!server && !isJoining) return ['No PostgreSQL runs here']
  if (server?.isStandby && !isJoining && !file.exists) {
    const primary = server.primary === null ? '' : ` of ${server.primary}`
    return [`This server is a standby${primary}. Adopt its primary first, then this one with --join`]
  }
  const messages: string[] = []
  if (server && dataDir !== server.dataDir)
    messages.push(
      `${path} is for the data in ${dataDir}, not for ${server.dataDir}: move the file away, or name another one by --config`,
    )
  if (server?.running.settings.some(({ name, value }) => name === 'listen_addresses' && value === ''))
    messages.push('This server listens at no address, and the agent needs one: set listen_addresses to localhost first')
  if (isJoining && cluster) messages.push(...refusalsToJoin(server, cluster, textForm(document['name'] ?? '')))
  const known = cluster?.systemIdentifier ?? null
  if (!isJoining && server && known !== null && known !== server.systemIdentifier)
    messages.push(
      `The DCS has another cluster that is called ${textForm(document['scope'] ?? '')}: choose another name`,
    )
  return messages
}

function refusalsToJoin(server: FoundServer | null, cluster: FoundCluster, name: string): readonly string[] {
  const { systemIdentifier, leader, leaderConnectError, members } = cluster
  if (!leader) return ['The cluster has no leader now: see matriarchctl list on a member']
  const messages: string[] = []
  if (leaderConnectError !== null)
    messages.push(
      `PostgreSQL of the leader ${leader.name} cannot be reached at ${leader.host}:${leader.port} (${leaderConnectError}). Perhaps it listens at localhost only until it is restarted: matriarchctl list says so on ${leader.name}`,
    )
  if (members.some((member) => member.name === name))
    messages.push(`The cluster has a member ${name} already: give this one another name by --name`)
  if (!server) return messages
  const isSame = server.systemIdentifier === systemIdentifier
  if (isFreshInstall(server)) return messages
  if (isSame && !server.isStandby)
    messages.push('This server has the data of the cluster, but is a primary of its own: make it a standby first')
  if (!isSame)
    messages.push(
      `This host has another database, in ${server.dataDir}: save what you need, remove that cluster, and come back`,
    )
  return messages
}

/**
 * Whether the server is as a package created it. The system identifier does not tell, because machines that were cloned from one image with
 * a PostgreSQL in it share that identifier.
 */
const isFreshInstall = (server: FoundServer): boolean => !server.isStandby && !server.holdsUserData

/** Whether this host has a new, empty server that is to be replaced by a copy of the cluster. */
export function replacesFreshInstall({ server, isJoining, agentRuns }: Facts): boolean {
  return isJoining && !agentRuns && server !== null && isFreshInstall(server)
}

/** Before the agent runs, its file is written if it is missing. Afterwards the file only gets the Raft voters that it does not name yet. */
function configurationSteps({ file, cluster, agentRuns }: Facts): readonly Step[] {
  if (!agentRuns) return file.exists ? [] : [{ kind: 'write configuration', path: file.path }]
  const raft = sectionAt(file.document, 'raft')
  const wanted = raftPartnerAddresses(cluster?.voters ?? [], textForm(raft['self_addr'] ?? ''))
  const known = new Set(Array.isArray(raft['partner_addrs']) ? raft['partner_addrs'] : [])
  // Addresses are only added, never removed, because the file may name a member that is away.
  if (wanted.every((address) => known.has(address))) return []
  const addresses = [...new Set([...known, ...wanted].map((one) => textForm(one)))].sort()
  return [{ kind: 'name partners', path: file.path, addresses }]
}

/** The steps that put the server under the agent. Without a systemd unit for the agent, the DBA starts it. */
function serverSteps(facts: Facts, network: string): readonly Step[] {
  const { server, agentRuns, hasAgentUnit } = facts
  const start: readonly Step[] = agentRuns || !hasAgentUnit ? [] : [{ kind: 'start agent' }]
  if (!server) return start
  const { dataDir, unit } = server
  if (replacesFreshInstall(facts)) return [{ kind: 'stop and move aside', dataDir, unit }, ...start]
  const release: readonly Step[] = unit === null || !hasAgentUnit ? [] : [{ kind: 'release', unit }]
  const drop = oldSlot(facts)
  return [...(agentRuns ? [] : accessSteps(facts, server, network)), ...start, ...release, ...drop]
}

function accessSteps({ file }: Facts, server: FoundServer, network: string): readonly Step[] {
  const names = [userOf(file.document, 'superuser'), userOf(file.document, 'replication')]
  const rules = accessRulesFor(file.document, network)
  const missing = rules.filter((rule) => !server.running.pgHba.includes(rule))
  return [
    // A standby gets the roles from its primary.
    ...(server.isStandby ? [] : [{ kind: 'create roles', names } as const]),
    ...(missing.length > 0 ? [{ kind: 'let roles in', file: server.hbaFile, rules } as const] : []),
  ]
}

/** An adopted standby gets a slot under its member name, so its former slot would retain WAL for ever. That one is dropped once it is inactive. */
function oldSlot({ server, file, hasAgentUnit, agentRuns }: Facts): readonly Step[] {
  const slot = server?.ownSlot ?? null
  const hasMemberName = slot === slotName(textForm(file.document['name'] ?? ''))
  return slot === null || hasMemberName || !hasAgentUnit || agentRuns ? [] : [{ kind: 'drop slot', slot }]
}

/** Lists the changes that need a restart of PostgreSQL. All others take effect at once. */
function settingsAfterRestart(server: FoundServer, document: JsonObject): readonly SettingChange[] {
  const current = new Map(server.running.settings.map(({ name, value }) => [name, value]))
  const wanted = sectionAt(document, 'bootstrap', 'dcs', 'postgresql', 'parameters')
  const listen = textForm(sectionAt(document, 'postgresql')['listen'] ?? '').replace(/:\d+$/, '')
  return Object.entries({ listen_addresses: listen, ...wanted })
    .map(([name, to]) => ({ name, from: current.get(name), to: textForm(to) }))
    .filter((one): one is SettingChange => one.from !== undefined && one.from !== one.to && !RELOAD_ONLY.has(one.name))
}

/** The settings of a generated configuration that take effect without a restart. */
const RELOAD_ONLY = new Set(['wal_keep_size', 'wal_keep_segments'])

/**
 * Whether the primary had slots when it was adopted. `adopt` lists those in `ignore_slots`, so that no agent drops them, and this only checks for
 * that key.
 */
function hadSlots(document: JsonObject): boolean {
  return sectionAt(document, 'bootstrap', 'dcs')['ignore_slots'] !== undefined
}

function notes(facts: Facts): readonly string[] {
  const { server, agentRuns, cluster, file, hasAgentUnit } = facts
  const messages: string[] = []
  if (!hasAgentUnit && !agentRuns)
    messages.push(
      `Nothing here can start the agent. Start it as the owner of the data directory: matriarch ${file.path}. And see to it that nothing else starts or stops this PostgreSQL`,
    )
  // `adopt` drops the standby's old slot only in an uninterrupted run that starts the agent itself. A later run cannot find out the slot's name,
  // because by then the agent has given the standby another slot.
  if (server?.isStandby && hadSlots(file.document) && (agentRuns || !hasAgentUnit))
    messages.push(
      'A replication slot that this standby had before its adoption may be left on the leader, and fill its disk. When the agent runs, check there: SELECT slot_name FROM pg_replication_slots WHERE NOT active',
    )
  if (!server || agentRuns || replacesFreshInstall(facts)) return messages
  if (!server.isStandby && server.standbys.length > 0)
    messages.push(`Standbys go on as they are: ${server.standbys.join(', ')}. Adopt them next`)
  // The agent cannot write the same pg_hba.conf on all hosts if the file is not beside postgresql.conf, or refers to other files.
  if (!server.isStandby && !managesAccess(server))
    messages.push(
      `${server.hbaFile} stays yours: keep its rules the same on all hosts, or clients cannot connect after a failover`,
    )
  const origin = sectionAt(file.document, 'bootstrap', 'dcs')['synchronous_default']
  if (origin === 'adopted')
    messages.push(
      'Commits go on waiting for synchronous_standby_names. When the first standby joins, a strict synchronous_mode replaces that list: commits can pause for some seconds, and then wait only for members',
    )
  if (origin === 'new')
    messages.push(
      'Commits will wait for one standby that has joined, while any streams. To replicate asynchronously: matriarchctl edit-config --set synchronous_mode=false',
    )
  const logical = server.slots.filter(({ type }) => type === 'logical').map(({ name }) => name)
  if (logical.length > 0)
    messages.push(`Logical slots are left alone, and do not move to another host at a failover: ${logical.join(', ')}`)
  if (server.configFile !== join(server.dataDir, 'postgresql.conf') && !server.mayWriteConfiguration)
    messages.push(`The agent cannot write ${server.configFile}: settings that you change count after the next restart`)
  if (cluster && cluster.voters.length === 1)
    messages.push('With two hosts the loss of either stops the primary: add a third one soon')
  return messages
}
