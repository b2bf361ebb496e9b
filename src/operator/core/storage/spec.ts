// The volumes of each member: `spec.volume` and `spec.walVolume`.

import type { WrittenClaim } from '../kinds/cluster.ts'

export const DATA_MOUNT = '/home/postgres/pgdata'
export const WAL_MOUNT = '/home/postgres/pgwal'

/** Maps the agents' name for a disk to the volume's name in a pod and its field in the manifest. */
export const VOLUMES = {
  data: { name: 'pgdata', field: 'volume' },
  wal: { name: 'pgwal', field: 'walVolume' },
} as const
export type VolumeKind = keyof typeof VOLUMES

export interface StorageSpec {
  readonly volume: ClaimSpec
  readonly walVolume: ClaimSpec | null
}

export type ClaimSpec = ReturnType<typeof claimSpecOf>

/** The volume grows automatically up to `maxSize`. With `null` it does not grow. */
export function claimSpecOf({ size, storageClass, selector, maxSize, growAtPercent = 80 }: WrittenClaim) {
  return {
    size,
    storageClass: storageClass ?? null,
    selector: selector ?? null,
    maxSize: maxSize ?? null,
    growAtPercent,
  }
}

export type VolumeSpecs = readonly (readonly [VolumeKind, ClaimSpec])[]

/** Lists the volumes that each member has. */
export function volumesOf({ volume, walVolume }: StorageSpec): VolumeSpecs {
  return [['data', volume], ...(walVolume ? [['wal', walVolume] as const] : [])]
}
