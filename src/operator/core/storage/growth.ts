/*
 * Decides when volumes grow automatically. It keeps no state: a volume grows again only when its claim and then its file system have reached the
 * size that was last requested. So one measurement causes one expansion, whichever process restarts in between.
 *
 * Providers ration expansions (EBS asks for six hours between two), so they are few and large.
 */

import { parseProblems } from '../../../cluster/reports/member-problem.ts'
import { bytesText, spanText } from '../../../cluster/text/quantities.ts'
import { read } from '../../../cluster/text/schema.ts'
import { MEMBER_REPORT } from '../agent-answers.ts'
import { amountOf } from '../manifest/quantity.ts'
import { type Claim, sizeInForce } from './claims.ts'
import { type ClaimSpec, VOLUMES, type VolumeKind } from './spec.ts'

/** A member's agent has measured these values. */
export interface Disk {
  readonly freeBytes: number
  readonly totalBytes: number
  /** The time until the disk is full at the present rate, or `null` if that is not soon. */
  readonly fullInMs: number | null
  /** Says what retains the WAL that fills the disk, and how much. */
  readonly retained: { readonly by: string; readonly bytes: number } | null
}

/** A volume that is filling up: its PersistentVolumeClaim, and what the agent has measured on it. */
export interface FillingVolume {
  readonly claim: Claim
  readonly disk: Disk
}

export interface GrowthVerdict {
  /** Each claim is to request this size. */
  readonly size: string
  /** This volume has caused the growth. */
  readonly cause: FillingVolume | null
  /** Warnings about volumes that fill up and do not grow. They quote no measurement, because that would change the status in each reconcile. */
  readonly warnings: readonly string[]
}

/** An expansion multiplies the size by `least` to `most`. Within that range it is meant to last for `lastsMs` at the present rate. */
const STEP = { least: 1.5, most: 2, lastsMs: 6 * 3_600_000 }
/** A disk that will be full within this time grows early, because an expansion takes minutes. */
const SOON_MS = 15 * 60_000
/**
 * The range for the size of a file system divided by the size of its volume. Below it the file system still waits for its expansion, before which
 * it has at most two thirds of the volume's size. Above it the file system is not the volume's own, but for example the node's.
 */
const FILE_SYSTEM_RATIO = { least: 0.75, most: 1.25 }
const [MI, GI] = [2 ** 20, 2 ** 30]

/**
 * Reads the free space of a member's data or WAL disk from its agent's report.
 * @param answer the answer to `GET /dashboard/member`
 * @returns `null` if the agent reports no such disk
 */
export function readDisk(answer: unknown, kind: VolumeKind): Disk | null {
  const report = read(MEMBER_REPORT, answer)
  const disk = report?.dashboard?.disks?.find(({ of }) => of === kind)
  if (!disk?.total_bytes || disk.free_bytes === null) return null
  const holder = disk.retained_by.slice(0, 100)
  const isFailing = parseProblems(report?.problems).some(({ code }) => code === 'archive_fails')
  const by = holder === 'the archiver' && isFailing ? 'failing WAL archiving' : holder
  const retained = by === '' ? null : { by, bytes: disk.retained_bytes ?? 0 }
  return { freeBytes: disk.free_bytes, totalBytes: disk.total_bytes, fullInMs: disk.full_in_ms, retained }
}

/**
 * Chooses one size for all claims of a kind: the largest that any filling volume needs, and otherwise the size that is in force.
 * @param claims all data claims, or all WAL claims
 * @param disks by pod name
 */
export function judgeGrowth(
  spec: ClaimSpec,
  claims: readonly Claim[],
  disks: ReadonlyMap<string, Disk>,
): GrowthVerdict {
  const { maxSize, growAtPercent } = spec
  // This is the manifest's size, or the larger one to which the claims have already grown.
  let size = sizeInForce(spec, claims)
  if (maxSize === null) return { size, cause: null, warnings: [] }
  const currentSize = size
  let cause: FillingVolume | null = null
  const warnings: string[] = []
  for (const claim of claims) {
    const disk = disks.get(claim.pod)
    if (!disk || claim.capacity === null || !isFilling(disk, growAtPercent)) continue
    const bytes = amountOf(claim.capacity)
    const warn = (obstacle: string): number => warnings.push(warningText({ claim, disk }, obstacle))
    if (disk.totalBytes > bytes * FILE_SYSTEM_RATIO.most)
      warn('it shares a larger file system, on which a larger claim makes no room')
    else if (bytes < amountOf(currentSize) || disk.totalBytes < bytes * FILE_SYSTEM_RATIO.least)
      warn(`its expansion to ${currentSize} is not finished${claim.expansionWait && `: ${claim.expansionWait}`}`)
    else if (bytes >= amountOf(maxSize)) warn(`it has reached spec.${VOLUMES[claim.kind].field}.maxSize, ${maxSize}`)
    else {
      const next = nextSize(bytes, disk, maxSize)
      if (amountOf(next) > amountOf(size)) [size, cause] = [next, { claim, disk }]
    }
  }
  return { size, cause, warnings }
}

function usedPercent({ freeBytes, totalBytes }: Disk): number {
  return Math.floor(100 - (100 * freeBytes) / totalBytes)
}

/** A disk counts as filling at `growAtPercent`, or already at half full if it will soon be full. */
function isFilling(disk: Disk, atPercent: number): boolean {
  const isSoon = disk.fullInMs !== null && disk.fullInMs < SOON_MS
  return usedPercent(disk) >= (isSoon ? Math.min(atPercent, 50) : atPercent)
}

/** A disk that fills faster gets a larger step. The size is rounded up to whole Gi, or below 1Gi to whole Mi. */
function nextSize(bytes: number, { freeBytes, fullInMs }: Disk, maxSize: string): string {
  // The bytes that would be written in `STEP.lastsMs`, at the rate that fills the free space in `fullInMs`.
  const expected = fullInMs === null ? 0 : (freeBytes / Math.max(1, fullInMs)) * STEP.lastsMs
  const wanted = Math.min(bytes * STEP.most, Math.max(bytes * STEP.least, bytes + expected))
  const next = wanted < GI ? `${Math.ceil(wanted / MI)}Mi` : `${Math.ceil(wanted / GI)}Gi`
  // An expansion that would end near `maxSize` goes all the way, because a small remainder is not worth its own expansion.
  return amountOf(next) > 0.9 * amountOf(maxSize) ? maxSize : next
}

export function warningText({ claim, disk }: FillingVolume, obstacle: string): string {
  return `volume ${claim.name} is filling up${disk.retained ? ` with WAL that ${disk.retained.by} retains` : ''}, and ${obstacle}`
}

/**
 * Words the Event `VolumeGrows`: the sizes, and what fills the volume, such as a replication slot, the archiver or the largest database.
 * @param contents what else is known about the volume, or an empty string
 */
export function growthText({ claim, disk }: FillingVolume, size: string, contents: string): string {
  const { retained, fullInMs, totalBytes, freeBytes } = disk
  const soon = fullInMs === null ? '' : `, and would be full in ${spanText(fullInMs)}`
  const held = retained ? `${retained.by} retains ${bytesText(retained.bytes)} of WAL` : ''
  const usual = claim.kind === 'wal' ? 'no slot or archiver retains much WAL: see max_wal_size and wal_keep_size' : ''
  const what = [held || usual, contents].filter(Boolean).join('; ') || 'what fills it is unknown'
  const used = `${usedPercent(disk)} % full (${bytesText(totalBytes - freeBytes)})`
  return `the volumes of spec.${VOLUMES[claim.kind].field} grow from ${claim.capacity} to ${size}: ${claim.name} is ${used}${soon}; ${what}`
}

/** The highest write rate that the interval between measurements allows for, 50 MB/s. */
const FASTEST_BYTES_PER_MS = 50_000
/** The shortest and the longest interval at which the agents are asked for their free space. */
const MEASURE_INTERVAL_MS = { least: 5000, most: 120_000 }

/** The disks are measured again before half of the free space can be used. */
export function nextMeasurementMs(disks: readonly Disk[]): number {
  const free = disks.length === 0 ? 0 : Math.min(...disks.map(({ freeBytes }) => freeBytes))
  return Math.min(MEASURE_INTERVAL_MS.most, Math.max(MEASURE_INTERVAL_MS.least, free / 2 / FASTEST_BYTES_PER_MS))
}
