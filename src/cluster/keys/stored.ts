import type { Brand } from '../brand.ts'

/** The version of a key in the DCS: a revision, an index, a zxid or a resourceVersion. It is opaque, so compare it only for equality. */
export type Version = Brand<string, 'Version'>

export function version(text: string): Version {
  return text as Version
}

/** A key as the DCS returns it, before its value is parsed. */
export interface StoredValue {
  readonly text: string
  readonly version: Version
  /** The key expires with this lease or session, if it has one. */
  readonly session: string | null
}
