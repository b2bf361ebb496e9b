import { type StoredValue, version } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import type { Budget } from '../../ports/clock.ts'
import type { Listing } from '../tree/cache.ts'
import { SINGLE_KEYS } from '../tree/known-keys.ts'
import type { Keys } from '../tree/tree.ts'
import type { Session, ZooKeeperReply } from './session.ts'
import type { Connection } from './wire/connection.ts'
import { type JuteReader } from './wire/jute.ts'
import { pathAndWatch, pathOnly, REQUEST, readStat, type Stat, ZK_ERROR, zkErrorText } from './wire/protocol.ts'

/** A znode as ZooKeeper returns it. */
export interface Node {
  readonly text: string
  readonly stat: Stat
}

/** The znodes by key, as of `zxid` or later. */
export interface Nodes {
  readonly zxid: bigint
  readonly found: ReadonlyMap<string, Node>
}

/**
 * The `sync` key is set to this text instead of being deleted. The version of a deleted znode starts at 0 again, so a write that is conditional on
 * an old version could succeed by mistake. Patroni writes and reads the key in the same way.
 */
export const BLANK = '{}'

export function isBlankable(key: string): boolean {
  return key === KEYS.sync
}

/** What a znode means to the layers above; `null`: it counts as no key. */
export function storedValue(key: string, { text, stat }: Node): StoredValue | null {
  if (isBlankable(key) && text === BLANK) return null
  return { text, version: version(String(stat.writtenBy)), session: stat.owner === 0n ? null : String(stat.owner) }
}

export function asKeys({ found }: Nodes): Keys {
  return new Map(
    [...found].flatMap(([key, node]) => {
      const stored = storedValue(key, node)
      return stored ? [[key, stored] as const] : []
    }),
  )
}

/** A blank `sync` key is left out. */
export function asListing({ zxid, found }: Nodes): Listing {
  const keys = [...found].map(([key, node]) => ({
    key,
    revision: String(node.stat.writtenBy),
    newValue: storedValue(key, node),
  }))
  return { revision: String(zxid), keys: keys.filter(({ newValue }) => newValue !== null) }
}

/** A read has failed. `code` is ZooKeeper's error, or `null` if the answer was lost. */
export class ZnodeReadError extends Error {
  readonly code: number | null

  constructor(reason: string, code: number | null) {
    super(reason)
    this.code = code
  }
}

/** Reads the znodes of one cluster over one connection. */
export class NodeReader {
  readonly #session: Session
  readonly #connection: Connection
  readonly #base: string
  readonly #budget: Budget

  /** @param base the path of the cluster's node */
  constructor(session: Session, connection: Connection, base: string, budget: Budget) {
    this.#session = session
    this.#connection = connection
    this.#base = base
    this.#budget = budget
  }

  /** Sends ZooKeeper's `sync`, which makes the server catch up with its leader before it answers the following reads. */
  catchUp(): void {
    void this.#ask(REQUEST.sync, pathOnly(this.#base), () => undefined)
  }

  /** Reads these keys, and leaves out those that are missing. @throws {ZnodeReadError} */
  async some(keys: Iterable<string>, watch = false): Promise<Nodes> {
    const read = await Promise.all(
      [...new Set(keys)].map(async (key) => {
        const asked = await this.#ask(REQUEST.getData, pathAndWatch(`${this.#base}/${key}`, watch), (reader) => ({
          text: reader.buffer().toString(),
          stat: readStat(reader),
        }))
        return { key, ...nullIfMissing(asked) }
      }),
    )
    const found = read.flatMap(({ key, value }) => (value ? [[key, value] as const] : []))
    return { zxid: least(read.map(({ zxid }) => zxid)), found: new Map(found) }
  }

  /**
   * All keys of the cluster.
   * @param watch the server reports the next change of each of them, and a new key
   * @param groups also reads the Citus groups, whose folders have a number
   * @throws {ZnodeReadError}
   */
  async all({ watch = false, groups = false } = {}): Promise<Nodes> {
    const { zxid, value: names } = await this.#children('', watch)
    if (names === null) {
      // A missing znode cannot be watched by `getChildren`, so `exists` sets the watch for its creation.
      if (watch) nullIfMissing(await this.#ask(REQUEST.exists, pathAndWatch(this.#base, true), readStat))
      return { zxid, found: new Map() }
    }
    const parts = await Promise.all([
      this.some(
        names.filter((name) => SINGLE_KEYS.includes(name)),
        watch,
      ),
      ...FOLDERS.filter((folder) => names.includes(folder)).map((folder) => this.#folder(folder, watch)),
      ...names.filter((name) => groups && /^\d+$/.test(name)).map((name) => this.#group(name)),
    ])
    return { zxid, found: new Map(parts.flatMap(({ found }) => [...found])) }
  }

  /** The paths of the cluster's znode and of all znodes below it, the deepest first. */
  async paths(below = ''): Promise<readonly string[]> {
    const { value: names } = await this.#children(below, false)
    if (names === null) return []
    const deeper = await Promise.all(names.map((name) => this.paths(`${below}/${name}`)))
    return [...deeper.flat(), this.#base + below]
  }

  async #folder(folder: string, watch: boolean): Promise<Nodes> {
    const { zxid, value: names } = await this.#children(`/${folder}`, watch)
    const keys = (names ?? []).map((name) => `${folder}/${name}`)
    const { found } = await this.some(keys, watch)
    return { zxid, found }
  }

  async #group(name: string): Promise<Nodes> {
    const reader = new NodeReader(this.#session, this.#connection, `${this.#base}/${name}`, this.#budget)
    const { zxid, found } = await reader.all()
    return { zxid, found: new Map([...found].map(([key, node]) => [`${name}/${key}`, node])) }
  }

  async #children(below: string, watch: boolean): Promise<{ readonly zxid: bigint; readonly value: string[] | null }> {
    const body = pathAndWatch(this.#base + below, watch)
    return nullIfMissing(await this.#ask(REQUEST.getChildren, body, (reader) => reader.texts()))
  }

  #ask<T>(type: number, body: Buffer, read: (reader: JuteReader) => T): Promise<ZooKeeperReply<T>> {
    return this.#session.ask(this.#connection, type, body, read, this.#budget)
  }
}

/** The folders that contain keys. */
const FOLDERS = [KEYS.members, KEYS.legacyOptime].map((key) => key.replace(/\/.*/, ''))

/** @throws {ZnodeReadError} for any failure other than a missing znode */
function nullIfMissing<T>(asked: ZooKeeperReply<T>): { readonly zxid: bigint; readonly value: T | null } {
  if (asked.kind === 'answer') return asked
  if (asked.kind === 'lost') throw new ZnodeReadError(asked.reason, null)
  if (asked.code === ZK_ERROR.noNode) return { zxid: asked.zxid, value: null }
  throw new ZnodeReadError(`ZooKeeper answered ${zkErrorText(asked.code)}`, asked.code)
}

function least(numbers: readonly bigint[]): bigint {
  return numbers.reduce((a, b) => (a < b ? a : b), numbers[0] ?? 0n)
}
