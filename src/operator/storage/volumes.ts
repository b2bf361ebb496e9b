/*
 * Expands the members' PersistentVolumeClaims when the manifest asks for a larger size, or when a volume with `maxSize` fills up.
 * core/storage/growth.ts decides the size from the free space that the agents report.
 */
import { bytesText } from '../../cluster/text/quantities.ts'
import { withBudget } from '../../ports/clock.ts'
import { normal, warning } from '../core/events.ts'
import { STORAGE } from '../core/kinds/cluster.ts'
import { checkSpec, section } from '../core/kinds/field.ts'
import { MESSAGE_MAX } from '../core/kinds/status.ts'
import { type Cluster, fullName } from '../core/kubernetes.ts'
import { amountOf } from '../core/manifest/quantity.ts'
import { type Claim, GROWN_FROM, largest, unfinishedExpansion } from '../core/storage/claims.ts'
import { type Disk, growthText, judgeGrowth, nextMeasurementMs, readDisk, warningText } from '../core/storage/growth.ts'
import {
  type ClaimSpec,
  claimSpecOf,
  VOLUMES,
  type VolumeKind,
  type VolumeSpecs,
  volumesOf,
} from '../core/storage/spec.ts'
import type { Observation, ReachablePod } from '../observation.ts'
import { inDatabase, withLeader } from '../parts/leader-access.ts'
import type { ReconcileScope, ScopeByName } from '../parts/reconcile-scope.ts'
import type { Report } from '../parts/report.ts'
import { claimReference, readClaims } from './claims.ts'

type Scope = ScopeByName & Pick<ReconcileScope, 'settings' | 'recent'>

export interface VolumeGrowthResult {
  /** The largest request of a data claim, or `null` if there is no claim. */
  readonly size: string | null
  /** Describes each volume that is smaller than its claim requests. It is `null` if the claims cannot be read. */
  readonly unexpanded: readonly string[] | null
  readonly failures: readonly string[]
  /** The time until the next check, or `null` if no volume grows automatically or is being expanded. */
  readonly againMs: number | null
}

interface Members extends Pick<Observation, 'pods' | 'agents'> {
  /** Describes the contents of a data volume for the Event. It is called only after the expansion has been requested. */
  readonly describeDatabases: () => Promise<string>
}

/** The outcome for all volumes of one kind. `size` is their largest request, and `disks` has measurements only if they grow automatically. */
interface Resized {
  readonly size: string | null
  /** The members' claims, with what they request now. */
  readonly claims: readonly Claim[]
  readonly failure: string | null
  readonly warnings: readonly string[]
  readonly disks: readonly Disk[]
}

/** An expansion is polled, because the operator does not watch claims. */
const EXPANSION_POLL_MS = 15_000

/** Volumes grow while PostgreSQL runs, by the manifest or as they fill up; they never shrink. */
export async function growVolumes(
  scope: Scope,
  volumes: VolumeSpecs,
  members: Members,
  report: Report,
): Promise<VolumeGrowthResult> {
  const names = volumes.flatMap(([kind]) => members.pods.map(({ name }) => `${VOLUMES[kind].name}-${name}`))
  const isAutomatic = members.pods.length > 0 && volumes.some(([, { maxSize }]) => maxSize !== null)
  const [claims, agentReports] = await Promise.all([
    readClaims(scope, names),
    isAutomatic ? memberReports(scope, members) : [],
  ])
  if (typeof claims === 'string') return { size: null, unexpanded: null, failures: [claims], againMs: null }
  const byKind = new Map<VolumeKind, Resized>()
  for (const [kind, volume] of volumes) {
    const own = claims.filter((claim) => claim.kind === kind)
    const disks = new Map(
      agentReports.flatMap(([pod, document]) => {
        const disk = readDisk(document, kind)
        return disk ? [[pod, disk] as const] : []
      }),
    )
    byKind.set(kind, await resize(scope, { kind, volume, claims: own, disks }, members, report))
  }
  const all = [...byKind.values()]
  const volumeWarning = all
    .flatMap(({ warnings }) => warnings)
    .join('; ')
    .slice(0, MESSAGE_MAX)
  if (volumeWarning !== '' && volumeWarning !== (report.status.volumeWarning ?? ''))
    await report.createEvent(warning('VolumeFilling', volumeWarning), scope.budget)
  // The status shows the size of the WAL volumes only once one of them exists. A claim's `capacity` is `null` until it has a volume.
  const hasWal = claims.some(({ kind, capacity }) => kind === 'wal' && capacity !== null)
  const walVolumeSize = hasWal ? (byKind.get('wal')?.size ?? report.status.walVolumeSize ?? null) : null
  await report.writeStatus(() => ({ volumeWarning: volumeWarning || null, walVolumeSize }))
  const unexpanded = all.flatMap((group) => group.claims).flatMap((claim) => unfinishedExpansion(claim) ?? [])
  const recheckMs = [
    ...(isAutomatic ? [nextMeasurementMs(all.flatMap(({ disks }) => disks))] : []),
    ...(unexpanded.length > 0 ? [EXPANSION_POLL_MS] : []),
  ]
  return {
    size: byKind.get('data')?.size ?? null,
    unexpanded,
    failures: all.flatMap(({ failure }) => failure ?? []),
    againMs: recheckMs.length === 0 ? null : Math.min(...recheckMs),
  }
}

/**
 * Grows volumes while the manifest is invalid, because a mistake elsewhere must not let a volume fill up. A changed `size` waits until the
 * mistake is corrected.
 * @param object of the kind `postgresql`
 * @returns whether any volume grows automatically
 */
export async function growDespiteInvalidSpec(
  scope: Scope,
  object: Cluster,
  { pods, agents }: Pick<Observation, 'pods' | 'agents'>,
  report: Report,
): Promise<boolean> {
  const checked = checkSpec(section(STORAGE, 'volume'), object.spec)
  if ('problems' in checked) return false
  const { volume, walVolume } = checked.value
  const spec = { volume: claimSpecOf(volume), walVolume: walVolume ? claimSpecOf(walVolume) : null }
  const automatic = volumesOf(spec).filter(([, { maxSize }]) => maxSize !== null)
  if (automatic.length === 0) return false
  // Volumes never shrink, so a `size` of 0 leaves only the automatic growth.
  const withoutManifestSize = automatic.map(([kind, volume]) => [kind, { ...volume, size: '0' }] as const)
  await growVolumes(scope, withoutManifestSize, { pods, agents, describeDatabases: async () => '' }, report)
  return true
}

/** Returns each pod's name with its agent's report, which is `null` if the agent does not answer. */
function memberReports({ budget }: Scope, { agents }: Members): Promise<readonly (readonly [string, unknown])[]> {
  return Promise.all(
    [...agents].map(
      async ([pod, agent]) => [pod, await agent.report({ signal: budget.signal }).catch(() => null)] as const,
    ),
  )
}

/** Holds all data volumes, or all WAL volumes. */
interface VolumeGroup {
  readonly kind: VolumeKind
  readonly volume: ClaimSpec
  readonly claims: readonly Claim[]
  /** The key is the pod's name. */
  readonly disks: ReadonlyMap<string, Disk>
}

/** Brings all claims of one kind to the size that `judgeGrowth` chooses, and creates an Event if free space was the cause. */
async function resize(scope: Scope, group: VolumeGroup, members: Members, report: Report): Promise<Resized> {
  const { api, settings, budget } = scope
  const { kind, volume } = group
  const field = `spec.${VOLUMES[kind].field}`
  // The claim of a removed member grows when its pod is back.
  const claims = group.claims.filter(({ pod }) => members.pods.some(({ name }) => name === pod))
  if (settings.storage_resize_mode === 'off') {
    const failure = volume.maxSize && `${field}.maxSize has no effect: the setting storage_resize_mode is off`
    return { size: largest(claims.map(({ requested }) => requested)), claims, failure, warnings: [], disks: [] }
  }

  const { size, cause, warnings } = judgeGrowth(volume, group.claims, group.disks)
  const exceedsManifest = amountOf(size) > amountOf(volume.size)
  const resizeClaim = async (
    claim: Claim,
  ): Promise<{ readonly requested: string; readonly failure: string | null }> => {
    const { name, requested, capacity, expansionError: error } = claim
    const sizeMismatch = `${exceedsManifest ? `${field} is to grow to` : `${field}.size is`} ${size}, but volume ${name} has ${requested}`
    if (error !== '' && amountOf(requested) >= amountOf(size))
      return { requested, failure: `volume ${name} is not expanded to ${requested}: ${error}` }
    // A claim above the manifest's size means that the user has asked to shrink it, unless automatic growth explains it (`isGrown`, `maxSize`).
    if (amountOf(requested) > amountOf(size) && !exceedsManifest && !claim.isGrown && volume.maxSize === null)
      return { requested, failure: `${sizeMismatch} and cannot shrink` }
    // Only a claim that has a volume can be changed.
    if (amountOf(requested) >= amountOf(size) || capacity === null) return { requested, failure: null }
    // The annotation marks a claim that the operator has grown beyond the manifest's size.
    const metadata = exceedsManifest ? { annotations: { [GROWN_FROM]: requested } } : {}
    const changes = { metadata, spec: { resources: { requests: { storage: size } } } }
    const outcome = await api.merge(claimReference(scope, name), changes, budget)
    if (!('reason' in outcome)) return { requested: size, failure: null }
    return { requested, failure: `${sizeMismatch}: ${outcome.reason}` }
  }
  const outcomes = await Promise.all(claims.map(resizeClaim))
  const hasGrown = outcomes.some(({ requested }) => requested === size)
  if (cause && hasGrown) {
    const message = growthText(cause, size, kind === 'data' ? await members.describeDatabases() : '')
    // Growth is a warning if a replication slot or the archiver retains the WAL that fills the volume.
    await report.createEvent((cause.disk.retained ? warning : normal)('VolumeGrows', message), budget)
  }
  return {
    size: largest(outcomes.map(({ requested }) => requested)),
    claims: claims.map((claim, i) => ({ ...claim, requested: outcomes[i]?.requested ?? claim.requested })),
    failure: outcomes.find(({ failure }) => failure)?.failure ?? (await whyNoGrowth(scope, { ...group, claims })),
    warnings: [...warnings, ...(cause && !hasGrown ? [warningText(cause, 'it cannot be expanded')] : [])],
    disks: volume.maxSize === null ? [] : [...group.disks.values()],
  }
}

/**
 * Finds out as soon as `maxSize` is set that the storage class cannot expand the volume, so that the status says so before it is full. The dry run
 * needs no permission to read storage classes.
 */
function whyNoGrowth(scope: Scope, { kind, volume: { maxSize }, claims }: VolumeGroup): Promise<string | null> {
  const { api, recent, manifest, budget } = scope
  if (maxSize === null) return Promise.resolve(null)
  const belowMaxSize = claims.filter(
    ({ requested, capacity }) => capacity !== null && amountOf(requested) < amountOf(maxSize),
  )
  // The dry run asks for one byte more. It is skipped if it has succeeded for the same claims within the last minute.
  return recent.unlessDone(`${fullName(manifest)} ${kind} grows`, belowMaxSize, async () => {
    for (const { name, requested, capacity } of belowMaxSize) {
      const storage = String(Math.ceil(Math.max(amountOf(requested), amountOf(capacity ?? ''))) + 1)
      const changes = { spec: { resources: { requests: { storage } } } }
      const outcome = await api.merge(claimReference(scope, name), changes, budget, 'dry run')
      if (outcome.kind === 'refused')
        return `spec.${VOLUMES[kind].field}.maxSize is ${maxSize}, but volume ${name} cannot be expanded: ${outcome.reason}`
    }
    return null
  })
}

const DATABASES = `SELECT datname AS name, bytes::text, (sum(bytes) OVER ())::text AS total
  FROM (SELECT datname, pg_database_size(oid) AS bytes FROM pg_database) AS sizes ORDER BY sizes.bytes DESC NULLS LAST LIMIT 1`
const DATABASES_MS = 5000

/**
 * Describes the size of the databases, for the Event that reports a growing volume.
 * @param passwords by user name
 * @returns an empty string if the leader does not answer
 */
export async function databaseSizes(
  scope: ReconcileScope,
  leader: ReachablePod | null,
  passwords: ReadonlyMap<string, string>,
): Promise<string> {
  if (!leader) return ''
  const answer = await withBudget(scope.clock, DATABASES_MS, scope.budget.signal, (budget) =>
    withLeader({ ...scope, budget }, leader, passwords, (access) =>
      inDatabase(access, 'postgres', (client) => client.query<Record<'name' | 'bytes' | 'total', string>>(DATABASES)),
    ),
  ).catch(() => null)
  const [row] = answer?.rows ?? []
  if (!row) return ''
  return `the databases take ${bytesText(Number(row.total))}, of which ${row.name} has ${bytesText(Number(row.bytes))}`
}
