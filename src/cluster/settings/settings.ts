import { type ClusterSwap, parseClusterSwap } from '../keys/cluster-swap.ts'
import { parseSlotPositions } from '../keys/logical-slots.ts'
import { isNofailover, isNosync, type Tags } from '../keys/tags.ts'
import { isObject, type Json, type JsonObject } from '../text/json.ts'
import { isTruthy, textForm, textItems } from '../text/values.ts'
import type { Lsn } from '../wal/lsn.ts'
import { type BackupPlan, parseBackupPlan } from './backup-plan.ts'
import { pureTable, type Setting } from './setting.ts'
import {
  LEAST_SECONDS,
  MINIMUM_STALL_TIMEOUT,
  POSTGRESQL_SETTINGS,
  peerLeaseTimeout,
  ROUTING_SETTINGS,
  SETTINGS,
  stallTimeout,
} from './setting-table.ts'
import type { CrossSiteMode } from './sites.ts'

export type SyncMode = ReturnType<typeof SETTINGS.synchronous_mode.read>

/** Where a standby cluster copies from: section `standby_cluster` of the dynamic configuration. */
export interface StandbyCluster {
  readonly host: string | null
  readonly port: string | null
  readonly primarySlotName: string | null
  readonly createReplicaMethods: readonly string[]
  readonly restoreCommand: string | null
  readonly archiveCleanupCommand: string | null
  readonly recoveryMinApplyDelay: string | null
}

/** The cluster-wide settings that decisions use, validated, in milliseconds and bytes. setting-table.ts describes each under its key. */
export interface ClusterSettings {
  readonly ttlMs: number
  readonly loopWaitMs: number
  readonly retryTimeoutMs: number
  readonly paused: boolean
  readonly maximumLagOnFailover: number
  readonly checkUnconfirmedLag: boolean
  /** 0: no limit. */
  readonly restoreCommandTimeoutMs: number
  /** A standby that lags by more bytes than this is not chosen as a synchronous standby. With 0 or less there is no limit. */
  readonly maximumLagOnSyncnode: number
  readonly checkTimeline: boolean
  readonly primaryStartTimeoutMs: number
  /** How long a running primary may make no progress; 0: a stall is only reported. */
  readonly primaryStallTimeoutMs: number
  /** `primary_stall_timeout` if it is below 20 s, and otherwise `null`. So short a timeout applies only to a hung disk: other stalls get 20 s. */
  readonly quickStallTimeoutMs: number | null
  /** The upper limit of the stall timeout for a primary that also cannot write its log of the embedded Raft; 0: there is no separate limit. */
  readonly raftStallTimeoutMs: number
  /** Whether failovers after a stall have a rate limit. They have none if the stall timeout comes from an explicit `primary_start_timeout`. */
  readonly limitsStallFailovers: boolean
  /** This is the configured value. It applies only if it is positive and synchronous mode is on: see `primaryStopLimitMs`. */
  readonly primaryStopTimeoutMs: number
  readonly primaryRaceBackoffMs: number
  /** This is the configured mode. `syncMode` gives the mode in force, because a standby cluster is never synchronous. */
  readonly synchronousMode: SyncMode
  /** How the cluster got the default mode; `null`: the user has chosen the mode, or there is none. */
  readonly synchronousDefault: 'new' | 'converted' | null
  /** This is false while `strict_mode_suspended` is set. */
  readonly synchronousModeStrict: boolean
  readonly isStrictModeSuspended: boolean
  /** When `matriarchctl recover` last rebuilt the cluster, in seconds since 1970; 0 if it never has. */
  readonly recoveredAt: number
  /** The timeline of the member from which `matriarchctl recover` rebuilt the cluster; 0 if it is unknown. */
  readonly recoveredTimeline: number
  /** Whether `status` expects the cluster to survive the loss of a host. With `null`, that depends on how many hosts the cluster has had. */
  readonly expectsRedundancy: boolean | null
  /** The hosts that `matriarchctl member` has added, and that may not have joined yet. */
  readonly joiningHosts: readonly string[]
  /** These members were removed on purpose. A name has no effect while its member has a key. */
  readonly removedMembers: readonly string[]
  readonly synchronousNodeCount: number
  readonly synchronousCrossSite: CrossSiteMode
  readonly siteZones: JsonObject
  readonly failsafeMode: boolean
  readonly rebuildsReplicas: boolean
  /** False while the cluster is paused, and in a standby cluster, whose leader cannot list its buffers. */
  readonly warmsStandbys: boolean
  /** The length of the peer lease, by which the standbys can end a lost primary's lock early; `null`: fast failover is off. */
  readonly peerLeaseMs: number | null
  /** How long the lease guard may renew the peer lease without the agents. */
  readonly agentGraceMs: number
  /** Fast failover is on, and no `primary_start_timeout` is set that would give a crashed primary time for its crash recovery. */
  readonly failsOverOnCrash: boolean
  readonly maxTimelinesHistory: number
  readonly memberSlotsTtlMs: number
  /** On a nearly full WAL disk, the slot of a member may be given up. */
  readonly givesUpMemberSlots: boolean
  /** `null`: the minimum is derived from the size of the disk. */
  readonly minFreeWalBytes: number | null
  readonly standbyCluster: StandbyCluster | null
  /** The state of a planned exchange of roles with a standby cluster (`swap-clusters`); `null`: none is under way. */
  readonly clusterSwap: ClusterSwap | null
  readonly useSlots: boolean
  /** Permanent slots, name to attributes, as written. */
  readonly permanentSlots: JsonObject
  /** `slots` is not a mapping, so the agent cannot tell which slots the user meant to keep. */
  readonly hasUnreadableSlots: boolean
  readonly ignoreSlots: readonly JsonObject[]
  /** Maps the name of a logical slot to the position up to which the DBA has accepted that its consumer has missed changes. */
  readonly acknowledgedSlotGaps: Readonly<Record<string, Lsn>>
  /** `synchronized_standby_slots` follows the synchronous standbys. */
  readonly managesStandbySlots: boolean
  /** How long a primary that is about to stop waits for the poolers to hold their clients. */
  readonly routingHoldLimitMs: number
  /** A planned stop of the primary is refused if one of these routers is missing. */
  readonly routingRequired: readonly string[]
  /** A standby with a larger lag gets no read-only clients. */
  readonly routingMaxLagBytes: number
  /** `null`: this cluster does not look after its backups itself. */
  readonly backup: BackupPlan | null
}

export interface Timing {
  readonly ttl: number
  readonly loopWait: number
  readonly retryTimeout: number
}

export const DEFAULT_TIMING: Timing = /* @__PURE__ */ pureTable(() => ({
  ttl: SETTINGS.ttl.read(undefined),
  loopWait: SETTINGS.loop_wait.read(undefined),
  retryTimeout: SETTINGS.retry_timeout.read(undefined),
}))
export const MINIMUM_TIMING: Timing = LEAST_SECONDS
/**
 * The lowest timings of a member with a lease guard. The guard makes so short a lease safe, and a short lease lets another member take over sooner.
 */
export const MINIMUM_GUARDED_TIMING: Timing = { ttl: 5, loopWait: 1, retryTimeout: 1 }

/** The keys of the timings in the document. */
export const TIMING_KEYS = { ttl: 'ttl', loop_wait: 'loopWait', retry_timeout: 'retryTimeout' } as const

/**
 * The three timings in seconds, adjusted to the rule loop_wait + 2 * retry_timeout <= ttl, with the warnings that explain each change.
 * @param lastGood replaces a value in the document that is not a whole number
 */
export function adjustedTiming(
  document: JsonObject,
  minimum: Timing = MINIMUM_TIMING,
  lastGood: Timing = DEFAULT_TIMING,
): { readonly timing: Timing; readonly warnings: readonly string[] } {
  const warnings: string[] = []
  const given = (key: keyof typeof TIMING_KEYS): number => {
    const field = TIMING_KEYS[key]
    return key in document ? (SETTINGS[key].parse(document[key]) ?? lastGood[field]) : DEFAULT_TIMING[field]
  }
  const raised = (key: string, value: number, least: number): number => {
    if (value >= least) return value
    warnings.push(`${key}=${value} can't be smaller than ${least}, adjusting...`)
    return least
  }
  let loopWait = raised('loop_wait', given('loop_wait'), minimum.loopWait)
  let retryTimeout = raised('retry_timeout', given('retry_timeout'), minimum.retryTimeout)
  const ttl = raised('ttl', given('ttl'), minimum.ttl)
  const rule = `Violated the rule "loop_wait + 2*retry_timeout <= ttl", where ttl=${ttl}`
  // `loop_wait` is lowered first. `retry_timeout` is lowered too only if the rule fails even with a `loop_wait` of 1.
  if (1 + 2 * retryTimeout > ttl) {
    const retry = Math.floor((ttl - 1) / 2)
    warnings.push(
      `${rule}. Adjusting loop_wait from ${loopWait} to 1 and retry_timeout from ${retryTimeout} to ${retry}`,
    )
    loopWait = 1
    retryTimeout = retry
  } else if (loopWait + 2 * retryTimeout > ttl) {
    const loop = ttl - 2 * retryTimeout
    warnings.push(`${rule} and retry_timeout=${retryTimeout}. Adjusting loop_wait from ${loopWait} to ${loop}`)
    loopWait = loop
  }
  return { timing: { ttl, loopWait, retryTimeout }, warnings }
}

/**
 * Reads the settings from the dynamic configuration. An invalid value counts as unset, so that one bad key never stops a cluster. An exception is a
 * `standby_cluster` that is no mapping, which keeps its previous value.
 * @param timing the adjusted timing in force
 * @param previous the settings in force until now, so that a typing error does not promote a standby cluster
 */
export function clusterSettings(
  document: JsonObject,
  timing: Timing,
  previous: Pick<ClusterSettings, 'standbyCluster'> | null = null,
): ClusterSettings {
  const read = reader(SETTINGS, document)
  const routing = reader(ROUTING_SETTINGS, document['routing'])
  return {
    ttlMs: timing.ttl * 1000,
    loopWaitMs: timing.loopWait * 1000,
    retryTimeoutMs: timing.retryTimeout * 1000,
    paused: read('pause'),
    maximumLagOnFailover: read('maximum_lag_on_failover'),
    checkUnconfirmedLag: read('check_unconfirmed_lag'),
    restoreCommandTimeoutMs: read('restore_command_timeout') * 1000,
    maximumLagOnSyncnode: read('maximum_lag_on_syncnode'),
    checkTimeline: read('check_timeline'),
    primaryStartTimeoutMs: SETTINGS.primary_start_timeout.read(primaryOrMasterKey(document, 'start_timeout')) * 1000,
    ...stallSettings(document, timing),
    primaryStopTimeoutMs: SETTINGS.primary_stop_timeout.read(primaryOrMasterKey(document, 'stop_timeout')) * 1000,
    primaryRaceBackoffMs: read('primary_race_backoff') * 1000,
    synchronousMode: read('synchronous_mode'),
    synchronousDefault: synchronousDefault(document),
    synchronousModeStrict: read('synchronous_mode_strict') && !read('strict_mode_suspended'),
    isStrictModeSuspended: read('strict_mode_suspended'),
    recoveredAt: read('recovered_at'),
    recoveredTimeline: read('recovered_timeline'),
    expectsRedundancy: SETTINGS.expect_redundancy.parse(document['expect_redundancy']) ?? null,
    joiningHosts: read('joining_hosts'),
    removedMembers: read('removed_members'),
    synchronousNodeCount: read('synchronous_node_count'),
    synchronousCrossSite: read('synchronous_cross_site'),
    siteZones: read('site_zones'),
    failsafeMode: read('failsafe_mode'),
    rebuildsReplicas: read('rebuild_replicas'),
    warmsStandbys: read('warm_standbys') && !read('pause') && parseStandbyCluster(document['standby_cluster']) === null,
    peerLeaseMs: peerLeaseMs(document),
    agentGraceMs: Math.round(read('fast_failover_agent_grace') * 1000),
    failsOverOnCrash: peerLeaseMs(document) !== null && explicitStartTimeout(document) === undefined,
    maxTimelinesHistory: read('max_timelines_history'),
    memberSlotsTtlMs: read('member_slots_ttl') * 1000,
    givesUpMemberSlots: read('give_up_member_slots'),
    minFreeWalBytes: SETTINGS.min_free_wal_space.parse(document['min_free_wal_space']) ?? null,
    standbyCluster:
      isTruthy(document['standby_cluster']) && !isObject(document['standby_cluster'])
        ? (previous?.standbyCluster ?? null)
        : parseStandbyCluster(document['standby_cluster']),
    clusterSwap: parseClusterSwap(document['cluster_swap']),
    useSlots: reader(POSTGRESQL_SETTINGS, document['postgresql'])('use_slots'),
    permanentSlots: permanentSlots(document),
    hasUnreadableSlots: isTruthy(document['slots']) && !isObject(document['slots']),
    ignoreSlots: read('ignore_slots'),
    acknowledgedSlotGaps: parseSlotPositions(read('acknowledged_slot_gaps')),
    managesStandbySlots: read('manage_synchronized_standby_slots'),
    routingHoldLimitMs: routing('hold_limit') * 1000,
    routingMaxLagBytes: routing('max_lag'),
    routingRequired: routing('required'),
    backup: parseBackupPlan(document['backup']),
  }
}

/** For a table of settings, the type of the value of each setting that has a default. */
type Values<Rows> = {
  readonly [K in keyof Rows as Rows[K] extends { readonly read: unknown } ? K : never]: Rows[K] extends {
    readonly read: (value: never) => infer T
  }
    ? T
    : never
}

/** Reads the settings of one section by their keys, each with the type of its row. */
function reader<
  Rows extends Readonly<Record<string, Setting & { readonly read?: (value: Json | undefined) => unknown }>>,
>(rows: Rows, section: Json | undefined): <K extends keyof Values<Rows> & string>(key: K) => Values<Rows>[K] {
  return (key) => rows[key]?.read?.(isObject(section) ? section[key] : undefined) as Values<Rows>[typeof key]
}

/** The length of the peer lease by the dynamic configuration; `null`: fast failover is off. */
export function peerLeaseMs(document: JsonObject): number | null {
  const read = reader(SETTINGS, document)
  return read('fast_failover')
    ? Math.round(SETTINGS.fast_failover_timeout.read(peerLeaseTimeout(document)) * 1000)
    : null
}

/** Tools that do not know `synchronous_default` leave it behind when they change the mode. */
export function synchronousDefault(document: JsonObject): ClusterSettings['synchronousDefault'] {
  const origin = SETTINGS.synchronous_default.parse(document['synchronous_default'])
  return (origin === 'new' || origin === 'converted') &&
    SETTINGS.synchronous_mode.read(document['synchronous_mode']) === 'quorum'
    ? origin
    : null
}

/** Reads `primary_<name>`. Its older spelling `master_<name>` is used only if `primary_<name>` is absent. */
function primaryOrMasterKey(document: JsonObject, name: 'start_timeout' | 'stop_timeout'): Json | undefined {
  return document[`primary_${name}` in document ? `primary_${name}` : `master_${name}`]
}

function explicitStartTimeout(document: JsonObject): number | undefined {
  return SETTINGS.primary_start_timeout.parse(primaryOrMasterKey(document, 'start_timeout'))
}

/**
 * A `primary_stall_timeout` above 0 and below the minimum applies only to a hung disk, and other stalls get the minimum. If it is unset, an explicit
 * `primary_start_timeout` or else the minimum is used, but at least `ttl`.
 */
function stallSettings(
  document: JsonObject,
  { ttl }: Timing,
): Pick<
  ClusterSettings,
  'primaryStallTimeoutMs' | 'quickStallTimeoutMs' | 'raftStallTimeoutMs' | 'limitsStallFailovers'
> {
  const given = stallTimeout(document)
  const quick = given && given < MINIMUM_STALL_TIMEOUT ? given : null
  const stall = quick === null ? given : MINIMUM_STALL_TIMEOUT
  const start = explicitStartTimeout(document)
  return {
    primaryStallTimeoutMs: (stall ?? Math.max(start ?? MINIMUM_STALL_TIMEOUT, ttl)) * 1000,
    quickStallTimeoutMs: quick && quick * 1000,
    raftStallTimeoutMs:
      (SETTINGS.raft_stall_timeout.parse(document['raft_stall_timeout']) ?? Math.max(MINIMUM_STALL_TIMEOUT, ttl)) *
      1000,
    limitsStallFailovers: stall !== undefined || start === undefined,
  }
}

/** Returns the key under which this document has its permanent slots. That section has three accepted names. */
export function permanentSlotsKey(document: JsonObject): string {
  return (
    ['permanent_replication_slots', 'permanent_slots'].find(
      (key) => isObject(document[key]) && isTruthy(document[key]),
    ) ?? 'slots'
  )
}

function permanentSlots(document: JsonObject): JsonObject {
  const slots = document[permanentSlotsKey(document)]
  return isObject(slots) ? slots : {}
}

export function parseStandbyCluster(value: Json | undefined): StandbyCluster | null {
  if (!isObject(value)) return null
  if (!['host', 'port', 'restore_command'].some((key) => isTruthy(value[key]))) return null
  const text = (key: string): string | null => (isTruthy(value[key]) ? textForm(value[key]) : null)
  const methods = value['create_replica_methods']
  return {
    host: text('host'),
    port: text('port'),
    primarySlotName: text('primary_slot_name'),
    createReplicaMethods: Array.isArray(methods) ? textItems(methods) : [],
    restoreCommand: text('restore_command'),
    archiveCleanupCommand: text('archive_cleanup_command'),
    recoveryMinApplyDelay: text('recovery_min_apply_delay'),
  }
}

/** Synchronous mode as it is in force: never in a standby cluster. */
export function syncMode(settings: ClusterSettings): SyncMode {
  return settings.standbyCluster ? 'off' : settings.synchronousMode
}

/**
 * Whether these tags keep a member from being a synchronous standby. Under the default `nofailover` does too, except in strict mode: there such a
 * member votes if too few others stream, because commits would otherwise stop.
 */
export function isSyncBarred(settings: ClusterSettings, tags: Tags): boolean {
  return (
    isNosync(tags) || (settings.synchronousDefault !== null && !settings.synchronousModeStrict && isNofailover(tags))
  )
}

/** Commits wait while there are fewer synchronous standbys than this. */
export function minimumSync(settings: ClusterSettings): number {
  return settings.synchronousModeStrict ? 1 : 0
}

/** In strict mode no commit succeeds without a standby, except in a pause, in which no agent makes commits wait for one. */
export function requiresStandby(settings: ClusterSettings): boolean {
  return syncMode(settings) !== 'off' && minimumSync(settings) > 0 && !settings.paused
}

/** How many synchronous standbys the primary should have. */
export function wantedSync(settings: ClusterSettings): number {
  return Math.max(settings.synchronousNodeCount, minimumSync(settings))
}

/** How long a primary may take to stop; `null`: as long as it needs. */
export function primaryStopLimitMs(settings: ClusterSettings): number | null {
  return settings.primaryStopTimeoutMs > 0 && syncMode(settings) !== 'off' ? settings.primaryStopTimeoutMs : null
}
