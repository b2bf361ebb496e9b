// Reads and checks `spec.volume` and `spec.walVolume` of a cluster's manifest.

import type { Json } from '../../../cluster/text/json.ts'
import { textAt } from '../fields.ts'
import { amountOf } from '../manifest/quantity.ts'
import { type FieldReader, MEMORY } from '../manifest/reader.ts'

export const WAL_MOUNT = '/home/postgres/pgwal'

/** Maps the agents' name for a disk to the volume's name in a pod and its field in the manifest. */
export const VOLUMES = {
  data: { name: 'pgdata', field: 'volume' },
  wal: { name: 'pgwal', field: 'walVolume' },
} as const
export type VolumeKind = keyof typeof VOLUMES

export interface ClaimSpec {
  readonly size: string
  readonly storageClass: string | null
  readonly selector: Json | null
  /** The volume grows automatically up to this size. With `null` it does not grow. */
  readonly maxSize: string | null
  readonly growAtPercent: number
}

export interface StorageSpec {
  readonly volume: ClaimSpec
  readonly walVolume: ClaimSpec | null
}

export const GROW_AT_PERCENT = { least: 50, usual: 80, most: 95 } as const

export function readClaimSpec(volume: FieldReader): ClaimSpec {
  if (!volume.has('size')) volume.addProblem('size', 'is missing')
  const size = volume.text('size', MEMORY, 'a size such as 10Gi') ?? ''
  const maxSize = volume.text('maxSize', MEMORY, 'a size such as 100Gi') ?? null
  const percent = volume.number('growAtPercent', GROW_AT_PERCENT.least, GROW_AT_PERCENT.most)
  if (maxSize !== null && amountOf(maxSize) < amountOf(size))
    volume.addProblem('maxSize', `is ${maxSize}: expected at least the size, ${size}`)
  if (percent !== undefined && !volume.has('maxSize')) volume.addProblem('growAtPercent', 'needs maxSize')
  return {
    size,
    storageClass: volume.text('storageClass') ?? null,
    selector: volume.any('selector') ?? null,
    maxSize,
    growAtPercent: percent ?? GROW_AT_PERCENT.usual,
  }
}

export function readWalVolume(spec: FieldReader): ClaimSpec | null {
  if (!spec.has('walVolume')) return null
  const isInTheWay = (one: Json): boolean =>
    textAt(one, 'name') === VOLUMES.wal.name || `${textAt(one, 'mountPath')}/`.startsWith(`${WAL_MOUNT}/`)
  if (spec.list('additionalVolumes')?.some(isInTheWay))
    spec.addProblem('additionalVolumes', `uses the name ${VOLUMES.wal.name} or the path ${WAL_MOUNT} of spec.walVolume`)
  if (spec.list('env')?.some((one) => textAt(one, 'name') === 'PGWAL'))
    spec.addProblem('env', 'has PGWAL, which spec.walVolume sets')
  return readClaimSpec(spec.part('walVolume'))
}

export type VolumeSpecs = readonly (readonly [VolumeKind, ClaimSpec])[]

/** Lists the volumes that each member has. */
export function volumesOf({ volume, walVolume }: StorageSpec): VolumeSpecs {
  return [['data', volume], ...(walVolume ? [['wal', walVolume] as const] : [])]
}
