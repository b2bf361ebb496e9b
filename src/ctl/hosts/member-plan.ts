import { isIP } from 'node:net'
import {
  countedHostsIn,
  hostNetwork,
  hostsIn,
  ruleFields,
  rulesIn,
  withReporting,
} from '../../cluster/connections/listed-hosts.ts'
import { slotName } from '../../cluster/connections/slot-name.ts'
import { isVersionBelow, type Member, memberDataFrom } from '../../cluster/keys/member.ts'
import { version } from '../../cluster/keys/stored.ts'
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import { statementOf } from '../../cluster/problems/wording.ts'
import { suitsStrictMode, synchronousCount } from '../../cluster/settings/default-replication.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import { joinHostPort, splitHostPort } from '../../cluster/text/host-port.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { parseInteger } from '../../cluster/text/values.ts'
import { at, textAt } from '../../config/document-path.ts'
import { mergePatch } from '../../config/merge.ts'
import { withChoiceOfFile } from '../../config/replication-choice.ts'
import { singlePointsOfFailure } from '../../diagnostics/status/forecast/forecast.ts'
import { winnersAmong } from '../../ha/leadership/succession/caught-up.ts'
import { previewStandbys } from '../../ha/leadership/succession/preview.ts'
import { type Host, reportingFile, witnessFile } from '../../system/host-files.ts'
import type { RaftMember } from '../session.ts'

/*
 * Plans `matriarchctl member add`, `remove` and `replace`: the new dynamic configuration, the Raft voters to remove, and the new host's file.
 * The `pg_hba` rules in the dynamic configuration serve as the list of hosts, because each host has a replication rule for its own address.
 * A new host gets a copy of every rule of the host on which the command runs.
 */

export interface MemberFacts {
  /** The host on which the command runs, and its agent's file. */
  readonly own: Host
  readonly file: JsonObject
  readonly ownVersion: string
  readonly dynamic: JsonObject
  /** The hosts that have a member key. */
  readonly running: readonly Host[]
  readonly members: readonly Member[]
  readonly leader: string | null
  /** The synchronous standbys in the `sync` key. */
  readonly synchronous: readonly string[]
  /** The members of the Raft group, including witnesses and hosts that are down. `isThere` says that one is reachable. */
  readonly group: readonly RaftMember[]
}

/** `isWitness`: the joining host only votes in the Raft group, and runs no PostgreSQL. */
export interface MemberRequest {
  /** The name or the address of the host that leaves. */
  readonly leaving: string | null
  readonly joining: Host | null
  readonly isWitness: boolean
  readonly isReporting: boolean
}

export interface MemberPlan {
  /** The address of the host that leaves. It is `null` if the command only adds a host, or an earlier run has removed the old one. */
  readonly leaving: string | null
  readonly leavingVoters: readonly string[]
  readonly dynamic: JsonObject
  /** The new host's patroni.yml. */
  readonly file: JsonObject | null
  readonly notes: readonly string[]
}

const HBA = ['postgresql', 'pg_hba']

/**
 * Returns the plan, or the reason for a refusal. It first identifies the leaving host and checks the request. It then changes the `pg_hba` rules,
 * adapts the synchronous settings to the new number of servers, and derives the new host's file from the result.
 */
export function planMembers(facts: MemberFacts, request: MemberRequest): MemberPlan | string {
  const { leaving: named, joining, isWitness, isReporting } = request
  const { own, dynamic, running, group } = facts
  const rules = rulesIn(dynamic)
  const hosts = hostsIn(rules)
  if (!hosts.includes(own.address) || at(facts.file, HBA) !== undefined)
    return `expected a cluster made by matriarch init, whose dynamic postgresql.pg_hba has a replication rule for ${hostNetwork(own.address)} and whose files have no pg_hba`
  const counted = countedHostsIn(rules)
  // A new host would inherit this host's parameters.
  if (joining && !counted.includes(own.address))
    return `${own.name} is a reporting replica: run the command on another server`
  const known = [...hosts, ...group.map(voterHost), ...awaitedHosts(dynamic)]
  const address = running.find(({ name }) => name === named)?.address ?? named
  const leaving = address !== null && known.includes(address) ? address : null
  // A repeated `member replace` names an old host that is already removed. The repetition is recognized by the new host's pg_hba rule. A witness gets
  // no such rule, so if a witness joins, any unknown IP address is assumed to be that of an already removed host.
  const isRepeated = joining !== null && (isWitness ? isIP(named ?? '') !== 0 : hosts.includes(joining.address))
  if (named !== null && leaving === null && !isRepeated) return unknownHost(named, facts, known)
  const refusal =
    (leaving && whyNotLeave(leaving, facts)) ??
    (joining && whyNotJoin(joining, leaving, facts)) ??
    (isReporting ? whyVoteIsLikely(facts, leaving) : null)
  if (refusal) return refusal
  const joiningServer = isWitness ? null : joining
  const former = leaving ?? joiningServer?.address ?? ''
  if (joiningServer && !isReporting && hosts.includes(former) && !counted.includes(former))
    return `${former} is a reporting replica: add --reporting. To get a server that can lead in its place, remove it first`
  // The rules of the leaving host are removed, unless a new server takes over its address.
  const kept = rules.filter((rule) => leaving === null || leaving === joiningServer?.address || !isFor(rule, leaving))
  const copied =
    joiningServer && !isRepeated ? kept.flatMap((rule) => withRuleCopy(rule, own.address, joiningServer.address)) : kept
  const changed = withReporting(copied, joiningServer ? [joiningServer.address] : [], isReporting)
  const { patch, notes } = countChange(dynamic, counted.length, countedHostsIn(changed).length)
  const strict = strictChange(facts, counted.length, countedHostsIn(changed).length)
  const leavingVoters = group.filter((one) => voterHost(one) === leaving).map((one) => one.address)
  const voters = group.filter((one) => voterHost(one) !== leaving && !one.staysLearner)
  const joiningVoter = isReporting ? null : joining
  const statusPatch = statusSettings(facts, leaving, joining, voters.length + (joiningVoter ? 1 : 0))
  const next = mergePatch(dynamic, { ...patch, ...strict.patch, ...statusPatch, postgresql: { pg_hba: changed } })
  const file = joining && joiningFile(facts, joining, voters, next)
  return {
    leaving,
    leavingVoters,
    dynamic: next,
    file: file && (isWitness ? witnessFile(file) : isReporting ? reportingFile(file) : file),
    notes: [...notes, ...strict.notes, ...forecastNotes(facts, next, voters, { ...request, joining: joiningVoter })],
  }
}

/**
 * Makes the `pg_hba` rules of a cluster from `matriarch init` admit `addresses` instead of the hosts that they admit now. Rules that are not for a
 * member's host stay as they are.
 */
export function withHosts(dynamic: JsonObject, addresses: readonly string[]): JsonObject {
  const rules = rulesIn(dynamic)
  const hosts = hostsIn(rules)
  // The rules of the first present host are copied for each new address.
  const [model] = hosts
  const added = addresses.filter((address) => isIP(address) !== 0 && !hosts.includes(address))
  if (model === undefined || added.length === 0) return dynamic
  const gone = hosts.filter((address) => !addresses.includes(address))
  const changed = rules.flatMap((rule) => [
    ...(gone.some((address) => isFor(rule, address)) ? [] : [rule]),
    // `withRuleCopy` returns the rule itself first, so `slice(1)` leaves only the copy.
    ...added.flatMap((address) => withRuleCopy(rule, model, address).slice(1)),
  ])
  return mergePatch(dynamic, { postgresql: { pg_hba: changed } })
}

/** Records what `status` needs later: which hosts have yet to join, and that the cluster has had three voters. */
function statusSettings(
  { dynamic, group }: MemberFacts,
  leaving: string | null,
  joining: Host | null,
  voters: number,
): JsonObject {
  const stillAwaited = awaitedHosts(dynamic).filter(
    (address) => address !== leaving && !group.some((one) => voterHost(one) === address),
  )
  const awaited = [...new Set([...stillAwaited, ...(joining ? [joining.address] : [])])]
  return {
    joining_hosts: awaited.length > 0 ? awaited : null,
    ...(group.filter((one) => !one.staysLearner).length >= 3 && voters < 3 ? { expect_redundancy: true } : {}),
  }
}

/** The addresses in `joining_hosts`: hosts that `member add` has admitted, and that had not joined the Raft group when the list was written. */
const awaitedHosts = (dynamic: JsonObject): readonly string[] => clusterSettings(dynamic, DEFAULT_TIMING).joiningHosts

/**
 * Forecasts the single points of failure once the new host runs and all standbys have caught up. A host that is down now is assumed to stay down.
 */
function forecastNotes(
  { own, running, leader: currentLeader, members }: MemberFacts,
  dynamic: JsonObject,
  staying: readonly RaftMember[],
  { joining, isWitness }: MemberRequest,
): readonly string[] {
  const settings = clusterSettings(dynamic, DEFAULT_TIMING)
  const nameOf = (voter: RaftMember): string =>
    running.find(({ address }) => address === voterHost(voter))?.name ?? voterHost(voter)
  const up = staying.filter(({ isThere }) => isThere).map(nameOf)
  const added = joining ? [{ name: joining.name, data: memberDataFrom({}), session: null, version: version('0') }] : []
  const planned = [...members.filter(({ name }) => up.includes(name)), ...(isWitness ? [] : added)]
  const cluster = { view: { ...EMPTY_VIEW, members: planned }, settings }
  const leader = currentLeader ?? own.name
  const sync = { ...EMPTY_VIEW.sync, leader, voters: previewStandbys(cluster, leader, null) }
  return singlePointsOfFailure({
    settings,
    leader,
    servers: planned.map(({ name }) => name),
    voters: { present: [...up, ...added.map(({ name }) => name)], total: staying.length + added.length },
    successors: winnersAmong(
      { view: { ...cluster.view, sync }, settings, name: leader, request: null, becomes: 'lost' },
      planned,
    ),
    standbysOf: (primary, lost) => previewStandbys(cluster, primary, lost),
  }).map(({ text, todo }) => `Afterwards ${statementOf(text)}. ${todo}`)
}

const voterHost = ({ address }: RaftMember): string => splitHostPort(address, null).host
/** Whether a pg_hba.conf rule is for exactly this host, by its fourth field, the address. */
const isFor = (rule: string, address: string): boolean => ruleFields(rule)[3] === hostNetwork(address)

function withRuleCopy(rule: string, own: string, joining: string): readonly string[] {
  return isFor(rule, own) ? [rule, rule.replace(hostNetwork(own), hostNetwork(joining))] : [rule]
}

function unknownHost(named: string, { running }: MemberFacts, known: readonly string[]): string {
  const silent = [...new Set(known)].filter((address) => !running.some((one) => one.address === address))
  const hint = silent.length > 0 ? `. A host that is down is known only by its address: ${silent.join(', ')}` : ''
  return `${named} is neither the name of a running member nor the address of a host of this cluster${hint}`
}

/** The leader must not leave, nor a host whose agent runs and would rejoin, nor one without which the running voters are no majority. */
function whyNotLeave(address: string, { own, running, leader, group }: MemberFacts): string | null {
  const name = running.find((one) => one.address === address)?.name ?? address
  if (address === own.address) return `${name} is this host: run the command on a host that stays`
  if (name === leader) return `${name} is the leader: run matriarchctl switchover first, or wait for the failover`
  const staying = group.filter((one) => one.isVoter && voterHost(one) !== address)
  const there = staying.filter(({ isThere }) => isThere).length
  if (there <= staying.length / 2)
    return `without ${name} only ${there} of ${staying.length} Raft voters would run, which is no quorum. Start the others first`
  if (group.some((one) => voterHost(one) === address && one.isThere))
    return `the agent of ${name} runs, and would join again. Stop it there first: systemctl disable --now matriarch. If you have just done that, try again in a few seconds`
  return null
}

function whyNotJoin({ name, address }: Host, leaving: string | null, { running, group }: MemberFacts): string | null {
  // Members outside the Raft group are left out, because the key of a removed host stays for `ttl`.
  const others = running.filter(
    (one) => one.address !== leaving && group.some((voter) => voterHost(voter) === one.address),
  )
  const namesake = others.find((one) => slotName(one.name) === slotName(name))
  // Two names conflict if they give the same name for a replication slot.
  if (namesake) return `the name ${name} is in use: ${namesake.name} at ${namesake.address} has its replication slot`
  if (address === leaving) return null
  const owner = others.find((one) => one.address === address)?.name
  if (owner) return `the address ${address} is in use by ${owner}`
  return group.some((one) => voterHost(one) === address)
    ? `the address ${address} belongs to a host of this cluster. To set it up again: matriarchctl member replace ${address} ${name}=${address}`
    : null
}

/** An older agent gives every learner a vote when it leads the Raft group. */
function whyVoteIsLikely({ members, running, ownVersion }: MemberFacts, leaving: string | null): string | null {
  const release = ownVersion.split('.', 2).map(Number)
  const old = members.find(
    ({ name, data }) =>
      isVersionBelow(data.agentVersion, release) && running.find((one) => one.name === name)?.address !== leaving,
  )
  return old
    ? `${old.name} runs an older release, which may give a reporting replica a vote. Update all hosts first`
    : null
}

interface Change {
  readonly patch: JsonObject
  readonly notes: readonly string[]
}

/** Turns strict mode off below three servers, and on again at three. A cluster that never had the setting does not get it. */
function strictChange({ dynamic, synchronous, running }: MemberFacts, before: number, after: number): Change {
  // The configured value counts here, so a temporary suspension of strict mode is ignored.
  const settings = clusterSettings(mergePatch(dynamic, { strict_mode_suspended: null }), DEFAULT_TIMING)
  const wanted = suitsStrictMode(after)
  const isInUse = settings.synchronousMode !== 'off' && dynamic['synchronous_mode_strict'] !== undefined
  if (!isInUse || wanted === suitsStrictMode(before) || wanted === settings.synchronousModeStrict)
    return { patch: {}, notes: [] }
  const turnOn = 'matriarchctl edit-config --set synchronous_mode_strict=true'
  if (!wanted)
    return {
      patch: { synchronous_mode_strict: false, strict_mode_suspended: null },
      notes: [
        `synchronous_mode_strict becomes false, for ${after} servers: while the replica is away, commits have one copy. To stop writes instead: ${turnOn}`,
      ],
    }
  // Without a running synchronous standby, strict mode would stop writes at once, because the new host does not run yet.
  if (!running.some(({ name }) => synchronous.includes(name)))
    return {
      patch: {},
      notes: [
        `synchronous_mode_strict stays false, because there is no synchronous standby. When one streams: ${turnOn}`,
      ],
    }
  return {
    patch: { synchronous_mode_strict: true },
    notes: [`synchronous_mode_strict becomes true, for ${after} servers: while no replica streams, writes stop`],
  }
}

/**
 * Adjusts `synchronous_node_count` to the number of hosts, but only if it has the value that `matriarch init` would choose. Any other value is the
 * user's choice, and stays.
 */
function countChange(dynamic: JsonObject, before: number, after: number): Change {
  const countFor = (hosts: number): number => Math.max(1, synchronousCount(hosts))
  const [present, wanted] = [parseInteger(dynamic['synchronous_node_count']) ?? 1, countFor(after)]
  if (!dynamic['synchronous_mode'] || present === wanted || before === after) return { patch: {}, notes: [] }
  if (present !== countFor(before))
    return {
      patch: {},
      notes: [`synchronous_node_count stays ${present}; matriarch init would choose ${wanted} for ${after} hosts`],
    }
  return {
    patch: { synchronous_node_count: wanted },
    notes: [`synchronous_node_count becomes ${wanted}, for ${after} hosts`],
  }
}

/** Derives the new host's configuration file from this host's, with the new name and addresses. */
function joiningFile(
  { own, file, running }: MemberFacts,
  host: Host,
  voters: readonly RaftMember[],
  dynamic: JsonObject,
): JsonObject {
  const withNewAddress = (section: string, key: string): JsonObject => {
    const { host: old, port } = splitHostPort(textAt(file, [section, key]), null)
    if (old === own.address) return { [key]: joinHostPort(host.address, port) }
    // 0.0.0.0 covers only IPv4, so a host with an IPv6 address listens on `*` instead.
    return old === '0.0.0.0' && host.address.includes(':') ? { [key]: `*:${port}` } : {}
  }
  const self = joinHostPort(host.address, splitHostPort(textAt(file, ['raft', 'self_addr']), null).port)
  const stays = running.filter(({ address }) => voters.some((one) => voterHost(one) === address))
  const merged = mergePatch(file, {
    name: host.name,
    // `tags` and `site` are not copied, because they describe one host.
    tags: null,
    site: null,
    restapi: { ...withNewAddress('restapi', 'listen'), ...withNewAddress('restapi', 'connect_address') },
    raft: {
      ...withNewAddress('raft', 'bind_addr'),
      self_addr: self,
      partner_addrs: [...voters.map((one) => one.address), self],
    },
    postgresql: {
      ...withNewAddress('postgresql', 'listen'),
      ...withNewAddress('postgresql', 'connect_address'),
      ...withNewAddress('postgresql', 'proxy_address'),
    },
  })
  const bootstrap = isObject(file['bootstrap']) ? file['bootstrap'] : {}
  const members = [...new Set([...stays.map(({ name }) => name), own.name, host.name])]
  // `bootstrap.dcs` is used only if the DCS is ever empty. A current pause, upgrade or suspension of strict mode must not come back then.
  const dcs = mergePatch(withChoiceOfFile(file, dynamic), {
    pause: null,
    upgrade: null,
    strict_mode_suspended: null,
    joining_hosts: null,
  })
  return { ...merged, bootstrap: { ...bootstrap, members, dcs } }
}
