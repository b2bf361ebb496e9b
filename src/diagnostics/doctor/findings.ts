// The checks of `matriarchctl doctor`. Each member answers with a checkup, a report on its host and its server. This file compares the checkups with
// the leader's, runs the checks in `CLUSTER_CHECKS` and `MEMBER_CHECKS`, and adds the problems that `status` shows.

import { slotName } from '../../cluster/connections/slot-name.ts'
import { type DoctorFinding, doctorFinding, firstNames } from '../../cluster/problems/doctor.ts'
import { plainText } from '../../cluster/problems/remedies.ts'
import { textOf } from '../../cluster/problems/wording.ts'
import { type MemberProblem, reportedKind, reportedWording, severityOf } from '../../cluster/reports/member-problem.ts'
import type { Problem } from '../../cluster/reports/problem.ts'
import type { Checkup, ServerCheckup } from '../../ports/checkup.ts'
import type { ClusterState, MemberState } from '../status/state.ts'
import { VERDICTS } from '../status/verdict-codes.ts'
import { faultText, sharedFaults } from './latent-faults.ts'

/** The worst comes first. `unknown` means that a check could not run. */
const SEVERITIES = ['error', 'unknown', 'warning', 'note'] as const

/** Scripts rely on `code`, which is a code of docs/problems.md or the word `status`. The advice in `todo` includes its command. */
export type Finding = DoctorFinding & Pick<Problem, 'member'>

export interface DoctorFacts {
  readonly state: Pick<ClusterState, 'problems' | 'settings' | 'verdict'> & {
    readonly members: readonly Pick<MemberState, 'name' | 'isLeader' | 'answers' | 'disks'>[]
  }
  /** Each member's checkup, or the reason why the member returned none. */
  readonly checkups: ReadonlyMap<string, Checkup | string>
  /** The names given with `--members`. A member that stops cleanly leaves the DCS, so only these names and `memberSlots` show that it is missing. */
  readonly expected: readonly string[]
  /** The names of the replication slots that the cluster keeps for members. */
  readonly memberSlots: readonly string[]
  readonly reportingReplicas?: readonly string[]
}

/** A member whose agent and PostgreSQL have both answered. */
type ExaminedMember = DoctorFacts['state']['members'][number] & Checkup & { readonly server: ServerCheckup }

interface Cluster {
  readonly state: DoctorFacts['state']
  readonly members: readonly ExaminedMember[]
  /** The member with which the others are compared. It is the leader, if the leader has answered. */
  readonly reference: ExaminedMember
}

/** A replica with less than this share of the leader's memory or disk is too small. */
const MIN_SIZE_SHARE = 0.75
/** A reporting replica never leads, so it may have another size and other settings. */
const OF_SUCCESSORS = ['less_memory', 'less_disk', 'setting_differs']

/** For a problem of `status`, the finding that says the same, unless it has the same code. */
const REPEATS: Readonly<Record<string, string>> = {
  login_refused: 'replication_login',
  site_without_backups: 'no_backup',
}

/**
 * Lists for `matriarchctl doctor` what would spoil a failover or a restore, worst first. The list is empty only if every member has answered.
 */
export function findingsOf(facts: DoctorFacts): readonly Finding[] {
  const { state, checkups } = facts
  const found = absentMembers(facts)
  const members: ExaminedMember[] = []
  for (const member of state.members) {
    const checkup = checkups.get(member.name) ?? 'it was not asked'
    if (typeof checkup === 'string') {
      found.push({ ...notChecked(checkup), member: member.name })
      continue
    }
    const { problems, server } = checkup
    found.push(...problems.map((one) => fromMemberProblem(member.name, one, state)))
    if (typeof server === 'string') found.push({ ...notChecked(server), member: member.name })
    else members.push({ ...member, ...checkup, server })
  }
  const reference = members.find(({ isLeader }) => isLeader) ?? members[0]
  if (reference) found.push(...runChecks({ state, members, reference }, facts.reportingReplicas ?? []))
  found.push(...latentFindings(members))
  return withStatusProblems(found, state, reference).sort(
    (a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity),
  )
}

function runChecks(cluster: Cluster, reportingReplicas: readonly string[]): readonly Finding[] {
  const ofCluster = CLUSTER_CHECKS.flatMap((check) => check(cluster) || []).map((one) => ({ ...one, member: null }))
  const ofMembers = cluster.members.flatMap((member) =>
    MEMBER_CHECKS.flatMap((check) => check(member, cluster) || [])
      .filter(({ code }) => !(reportingReplicas.includes(member.name) && OF_SUCCESSORS.includes(code)))
      .map((one) => ({ ...one, member: member.name })),
  )
  return [...ofCluster, ...ofMembers]
}

/**
 * Adds the problems of `status` that repeat no finding. Those of a member that does not answer are added only while clients cannot write, because one
 * of them may say how to end the outage.
 */
function withStatusProblems(
  found: readonly Finding[],
  state: DoctorFacts['state'],
  reference: ExaminedMember | undefined,
): Finding[] {
  const outage = outageOf(state)
  const hasFoundLocalCommits = state.settings.sync !== 'off' && Boolean(reference?.local_commit_sources.length)
  const isRepeated = ({ member, reason }: Problem): boolean =>
    found.some((one) => one.code === (REPEATS[reason] ?? reason) && (member ?? one.member) === one.member) ||
    (reason === 'local_commits' && hasFoundLocalCommits) ||
    (reason === 'bad_verdict' && outage !== null)
  const isOfSilentMember = ({ member }: Problem): boolean =>
    state.members.some(({ name, answers }) => name === member && !answers)
  const added = state.problems.filter((one) => !isRepeated(one) && (outage !== null || !isOfSilentMember(one)))
  return [...(outage ? [outage] : []), ...found, ...added.map(fromStatus)]
}

/**
 * Returns the first line of `status` as a finding. Returns `null` if clients can write, or if the cluster is read-only by design, as a standby
 * cluster is.
 */
function outageOf({ verdict }: DoctorFacts['state']): Finding | null {
  const { word, canWrite } = VERDICTS[verdict.code]
  if (canWrite || verdict.code === 'follows') return null
  const severity = verdict.code === 'not-known' ? 'unknown' : 'error'
  const todo = 'Repair this first. Run matriarchctl status, which names the remedies.'
  return { code: 'status', severity, member: null, text: `${word}. ${verdict.sentence}`, todo }
}

/**
 * Latent faults are those that would show only after a failover, such as a missing grant. One that all members have is one finding about the cluster.
 */
function latentFindings(members: readonly ExaminedMember[]): readonly Finding[] {
  return sharedFaults(members.map(({ name, latent_faults = [] }) => [name, latent_faults])).flatMap((fault) => {
    const { code, severity, todo } = fault
    const owners = members.length > 1 && fault.members.length === members.length ? [null] : fault.members
    return owners.map((member) => ({ code, severity, member, text: faultText(fault), todo }))
  })
}

/** Reports each member that `--members` or a retained slot names, and that has no key in the DCS. */
function absentMembers({ state, expected, memberSlots }: DoctorFacts): Finding[] {
  const present = state.members.map(({ name }) => name)
  const named = [...present, ...expected].map(slotName)
  const absent = (member: string, namedBy: 'option' | 'slot'): Finding => ({
    ...doctorFinding('member_absent', { namedBy }),
    member,
  })
  return [
    ...expected.filter((name) => !present.includes(name)).map((name) => absent(name, 'option')),
    ...memberSlots.filter((slot) => !named.includes(slot)).map((slot) => absent(slot, 'slot')),
  ]
}

/** Where the remedy depends on the case, it is the one that `status` has chosen. */
function fromMemberProblem(member: string, problem: MemberProblem, { problems }: DoctorFacts['state']): Finding {
  const { code } = problem
  const kind = reportedKind(code)
  const severity = severityOf(problem)
  const listed =
    kind.remedies && problems.find((one) => one.code === code && (one.member ?? member) === member && one.todo !== '')
  if (listed) return { ...fromStatus(listed), code, severity, member }
  return { code, severity, member, text: textOf(reportedWording(problem)), todo: plainText(kind.remedy) }
}

function fromStatus({ reason, severity, member, text, todo, command, causedBy }: Problem): Finding {
  const first = causedBy ? 'It follows from another problem, so repair that one first. ' : ''
  const remedy = `${first}${todo || 'See matriarchctl status.'}${command === null ? '' : ` Run: ${command}`}`
  return {
    code: ['no_redundancy', 'dcs_server_absent'].includes(reason) ? reason : 'status',
    severity,
    member,
    text,
    todo: remedy,
  }
}

function notChecked(what: string): DoctorFinding {
  const advice = 'Remove the cause and run doctor again, or compare this host with the others by hand.'
  return doctorFinding('not_checked', { what, advice })
}

function missingBackups({ members, reference }: Cluster): DoctorFinding | false {
  // A repository with a `problem` is reported for its member.
  const isKnown = members.some(
    ({ repository }) => repository && (repository.backups > 0 || repository.problem !== null),
  )
  if (reference.is_standby_cluster || isKnown) return false
  if (!reference.repository)
    return doctorFinding('no_backup', reference.server.archives_wal ? 'only archiving' : 'no archiving')
  const mayBeUnreachable =
    members.every(({ repository }) => repository?.lacks_stanza) ||
    members.some(({ problems }) => problems.some(({ code }) => code === 'archive_fails'))
  return doctorFinding('no_backup', mayBeUnreachable ? 'repository out of reach' : 'repository empty')
}

function slotsOnlyOnReference({ state, members, reference }: Cluster): DoctorFinding | false {
  const replicas = members.filter((one) => one !== reference)
  const known = [
    ...state.members.map(({ name }) => slotName(name)),
    ...replicas.flatMap(({ server }) => server.physical_slots),
  ]
  const slots = reference.server.physical_slots.filter((slot) => !known.includes(slot))
  return (
    replicas.length > 0 &&
    slots.length > 0 &&
    doctorFinding('physical_slot_unmanaged', { model: reference.name, slots })
  )
}

const CLUSTER_CHECKS: readonly ((cluster: Cluster) => DoctorFinding | false)[] = [
  missingBackups,
  ({
    reference: {
      server: { unlogged_tables: tables },
    },
  }) => tables.length > 0 && doctorFinding('unlogged_tables', { tables }),
  slotsOnlyOnReference,
  ({ state, reference: { local_commit_sources: sources } }) =>
    state.settings.sync !== 'off' &&
    sources.length > 0 &&
    doctorFinding('unsafe_setting', { is: 'local commit', sources }),
  ({ state }) => state.members.length === 1 && doctorFinding('no_replica', null),
]

const DURABILITY = ['fsync', 'full_page_writes']

function smallerThanReference(member: ExaminedMember, { reference }: Cluster): readonly DoctorFinding[] {
  return (['memory', 'data', 'wal'] as const).flatMap((what) => {
    const [bytes, modelBytes] = [sizeOf(member, what), sizeOf(reference, what)]
    // WAL space is compared only if one of the two has a separate WAL disk. Otherwise the finding would repeat that of the data disk.
    const isOwnDisk = what !== 'wal' || [member, reference].some(({ disks }) => disks.some(({ of }) => of === 'wal'))
    if (bytes === null || modelBytes === null || bytes >= modelBytes * MIN_SIZE_SHARE || !isOwnDisk) return []
    const size = { bytes, model: reference.name, modelBytes }
    if (what === 'memory') return doctorFinding('less_memory', size)
    return doctorFinding('less_disk', { ...size, of: what === 'wal' ? 'WAL' : what })
  })
}

function unsafeSettings({ server: { settings } }: ExaminedMember): readonly DoctorFinding[] {
  const value = settings['wal_sender_shutdown_timeout'] ?? '-1'
  return [
    ...DURABILITY.filter((name) => settings[name] === 'off').map((name) =>
      doctorFinding('unsafe_setting', { is: 'durability', name }),
    ),
    ...(value === '-1' ? [] : [doctorFinding('unsafe_setting', { is: 'sender timeout', value })]),
  ]
}

function differingSettings({ server }: ExaminedMember, { reference }: Cluster): readonly DoctorFinding[] {
  return Object.entries(reference.server.settings).flatMap(([name, modelValue]) => {
    const value = server.settings[name] ?? modelValue
    if (value === modelValue || DURABILITY.includes(name)) return []
    return doctorFinding('setting_differs', { name, value, model: reference.name, modelValue })
  })
}

function unusableRepository({ repository }: ExaminedMember, { members }: Cluster): DoctorFinding | false {
  const finder = repository?.backups === 0 && members.find((one) => (one.repository?.backups ?? 0) > 0)
  const error = repository?.problem ?? (finder ? `it finds no backup there, but ${finder.name} does` : null)
  return error !== null && doctorFinding('archive_access', { error })
}

const MEMBER_CHECKS: readonly ((
  member: ExaminedMember,
  cluster: Cluster,
) => DoctorFinding | readonly DoctorFinding[] | false)[] = [
  ({ server }) => server.unchecked.length > 0 && notChecked(firstNames(server.unchecked)),
  ({ memory_bytes }) => memory_bytes === null && notChecked('the memory of its host'),
  ({ server: { version } }, { reference }) =>
    version !== reference.server.version &&
    doctorFinding('minor_version', { version, model: reference.name, modelVersion: reference.server.version }),
  smallerThanReference,
  unsafeSettings,
  differingSettings,
  ({ server: { unlisted_plugins: plugins } }) => plugins.length > 0 && doctorFinding('plugin_not_allowed', { plugins }),
  ({ rewind_refusal: detail }) =>
    typeof detail === 'string' &&
    doctorFinding('rewind_login', {
      headline: 'it could not rejoin after a failover with diverged WAL',
      detail,
      advice:
        'Give that role a password, put it into postgresql.authentication on every member, and admit the role from the other members in pg_hba.conf.',
    }),
  ({ is_fenced }) => !is_fenced && doctorFinding('not_fenced', null),
  ({ server, repository, is_standby_cluster }, { reference }) =>
    !server.archives_wal &&
    (reference.server.archives_wal || (repository !== null && !is_standby_cluster)) &&
    doctorFinding('archive_access', { error: null }),
  unusableRepository,
]

/** The size of a member's memory or disk. Without a separate WAL disk, the WAL has the size of the data disk. */
function sizeOf({ memory_bytes, disks }: ExaminedMember, what: 'memory' | 'data' | 'wal'): number | null {
  if (what === 'memory') return memory_bytes
  return (disks.find(({ of }) => of === what) ?? disks.find(({ of }) => of === 'data'))?.totalBytes ?? null
}
