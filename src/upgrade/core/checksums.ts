/** Rows are spread over so many buckets by the last bits of their hashes. That is all the memory that a table takes. */
export const BUCKETS = 1024

export interface Bucket {
  readonly rows: number
  /** Of the 64-bit hashes. Unlike XOR, a sum also shows a row that is there twice more. */
  readonly sum: bigint
}

/** Of one table on one side, whatever the order of its rows. */
export type Checksum = ReadonlyMap<number, Bucket>

const EMPTY: Bucket = { rows: 0, sum: 0n }

export function addTo(checksum: Map<number, Bucket>, bucket: number, { rows, sum }: Bucket): void {
  const known = checksum.get(bucket) ?? EMPTY
  checksum.set(bucket, { rows: known.rows + rows, sum: known.sum + sum })
}

export function rowCount(checksum: Checksum): number {
  return [...checksum.values()].reduce((all, { rows }) => all + rows, 0)
}

export function areEqual(one: Checksum, other: Checksum): boolean {
  return one.size === other.size && surplus(one, other).every(({ rows, sum }) => rows === 0 && sum === 0n)
}

/** Likely hashes of rows that only `one` has: where a bucket has a single row more, its sum is greater by the hash of that row. */
export function extraHashes(one: Checksum, other: Checksum): readonly bigint[] {
  return surplus(one, other).flatMap(({ rows, sum }) => (rows === 1 && BigInt.asIntN(64, sum) === sum ? [sum] : []))
}

function surplus(one: Checksum, other: Checksum): readonly Bucket[] {
  return [...one].map(([bucket, { rows, sum }]) => {
    const known = other.get(bucket) ?? EMPTY
    return { rows: rows - known.rows, sum: sum - known.sum }
  })
}
