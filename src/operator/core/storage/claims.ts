/*
 * The PersistentVolumeClaims of the members' data and WAL. With `maxSize` the operator grows them beyond the manifest's `size`, so the size in force
 * is derived from the claims themselves.
 */
import { namesText } from '../../../cluster/text/quantities.ts'
import { annotationOf, type Kinds, nameOf, objectOf } from '../kubernetes.ts'
import { amountOf } from '../manifest/quantity.ts'
import { ordinalOf } from '../names.ts'
import { type ClaimSpec, type StorageSpec, VOLUMES, type VolumeKind, volumesOf } from './spec.ts'

/** This annotation marks a claim that the operator has grown beyond the manifest's size. It holds the size before the last step. */
export const GROWN_FROM = 'operator.matriarch/grown-from'

export interface Claim {
  readonly name: string
  readonly kind: VolumeKind
  readonly pod: string
  readonly requested: string
  /** It is `null` while the claim has no volume. */
  readonly capacity: string | null
  readonly isGrown: boolean
  readonly expansionError: string
  readonly expansionWait: string
}

/** @returns `null` if the claim belongs to no member */
export function readClaim(object: Kinds['PersistentVolumeClaim'], cluster: string): Claim | null {
  const name = nameOf(object)
  const kind = name.startsWith(`${VOLUMES.wal.name}-`) ? 'wal' : 'data'
  // A member's claim is named VOLUME-CLUSTER-NUMBER, and `ordinalOf` is -1 for any other name.
  if (ordinalOf(name, `${VOLUMES[kind].name}-${cluster}`) < 0) return null
  const conditionMessages = (types: RegExp): string =>
    (object.status?.conditions ?? [])
      .filter((one) => types.test(one.type) && one.status === 'True')
      .map((one) => one.message || one.type)
      .join('; ')
  const requested = object.spec?.resources?.requests?.['storage'] ?? ''
  const isBound = ['Bound', 'Lost'].includes(object.status?.phase ?? '')
  return {
    name,
    kind,
    pod: name.slice(VOLUMES[kind].name.length + 1),
    requested,
    capacity: isBound ? object.status?.capacity?.['storage'] || requested : null,
    isGrown: annotationOf(object, GROWN_FROM) !== '',
    expansionError: conditionMessages(/^(Controller|Node)ResizeError$/),
    expansionWait: conditionMessages(/^FileSystemResizePending$/),
  }
}

/** @returns `null` unless the claim has a volume that is smaller than it requests */
export function unfinishedExpansion({ name, requested, capacity, expansionWait: wait }: Claim): string | null {
  if (capacity === null || amountOf(capacity) >= amountOf(requested)) return null
  return `volume ${name} has ${capacity}, and its expansion to ${requested} is not finished${wait && `: ${wait}`}`
}

export function largest(sizes: readonly string[]): string | null {
  return sizes.toSorted((a, b) => amountOf(b) - amountOf(a))[0] ?? null
}

/**
 * Returns the size that all members need, including new ones, even after `maxSize` is removed. The manifest names the minimum and the claims remember
 * any growth, so the operator never writes to a manifest. A request above `maxSize` counts only once it is fulfilled, so lowering `maxSize` ends an
 * expansion that cannot succeed.
 */
export function sizeInForce({ size, maxSize }: ClaimSpec, claims: readonly Claim[]): string {
  // While `maxSize` is set, every claim counts. Without it, only those count that the operator has grown.
  const grown = claims
    .filter(({ isGrown }) => isGrown || maxSize !== null)
    .filter(
      ({ requested, capacity }) => amountOf(requested) <= amountOf(largest([capacity ?? '0', maxSize ?? '0']) ?? ''),
    )
  return largest([size, ...grown.map(({ requested }) => requested)]) ?? size
}

/** Returns the spec with the size of each volume replaced by its `sizeInForce`. */
export function withSizesInForce<T extends StorageSpec>(spec: T, claims: readonly Claim[]): T {
  const grown = volumesOf(spec).map(([kind, volume]) => {
    const own = claims.filter((claim) => claim.kind === kind)
    return [VOLUMES[kind].field, { ...volume, size: sizeInForce(volume, own) }] as const
  })
  return { ...spec, ...Object.fromEntries(grown) }
}

/**
 * Returns why `walVolume` must not be missing from the manifest, or `null`. A claim that never had a volume holds no WAL, so a `walVolume` with a
 * wrong storage class can still be removed.
 */
export function whyWalVolumeStays({ walVolume }: StorageSpec, claims: readonly Claim[]): string | null {
  const used = claims.filter(({ kind, capacity }) => kind === 'wal' && capacity !== null).map(({ name }) => name)
  if (walVolume || used.length === 0) return null
  return `spec.walVolume is missing, but the members' WAL, with committed transactions, is on ${namesText(used)}: put the section back`
}

export function claimTemplates(spec: StorageSpec): readonly Kinds['PersistentVolumeClaim'][] {
  return volumesOf(spec).map(([kind, { size, storageClass, selector }]) =>
    objectOf('PersistentVolumeClaim', {
      metadata: { name: VOLUMES[kind].name },
      spec: {
        accessModes: ['ReadWriteOnce'],
        volumeMode: 'Filesystem',
        resources: { requests: { storage: size } },
        ...(storageClass === null ? {} : { storageClassName: storageClass }),
        ...(selector === null ? {} : { selector }),
      },
    }),
  )
}
