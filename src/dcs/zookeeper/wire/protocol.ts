/*
 * Encodes and decodes the messages of ZooKeeper's client protocol, whose binary format is called Jute. A zxid is ZooKeeper's ID of a transaction. A
 * reader call whose result is unused skips a field that the agent does not need.
 */
import { JuteReader, JuteWriter, MalformedAnswerError } from './jute.ts'

/** Kinds of requests (spec dcs.md 3.5, stores.md 5.3). */
export const REQUEST = {
  create: 1,
  delete: 2,
  exists: 3,
  getData: 4,
  setData: 5,
  getChildren: 8,
  sync: 9,
  ping: 11,
  check: 13,
  multi: 14,
  auth: 100,
  addWatch: 106,
  closeSession: -11,
} as const

/** The error codes of a server. */
export const ZK_ERROR = {
  inconsistency: -2,
  unimplemented: -6,
  noNode: -101,
  noAuth: -102,
  badVersion: -103,
  noChildrenForEphemerals: -108,
  nodeExists: -110,
  notEmpty: -111,
  sessionExpired: -112,
  invalidAcl: -114,
  authFailed: -115,
  sessionMoved: -118,
} as const

const NAMES = new Map<number, string>(Object.entries(ZK_ERROR).map(([name, code]) => [code, name]))

/** Prints an error code for the log, as in `noAuth (-102)`. */
export function zkErrorText(code: number): string {
  return `${NAMES.get(code) ?? 'error'} (${code})`
}

/** What the server knows about a node. */
export interface Stat {
  /** The zxid of the last write, which serves as the key's version. */
  readonly writtenBy: bigint
  /** This starts at 0 again when a znode is deleted and created, which `writtenBy` does not. */
  readonly version: number
  /** The session that owns an ephemeral znode; 0 for a persistent one. */
  readonly owner: bigint
}

export function readStat(reader: JuteReader): Stat {
  reader.long()
  const writtenBy = reader.long()
  reader.long()
  reader.long()
  const version = reader.int()
  reader.int()
  reader.int()
  const owner = reader.long()
  reader.int()
  reader.int()
  reader.long()
  return { writtenBy, version, owner }
}

export interface AclEntry {
  /** Bits: read 1, write 2, create 4, delete 8, admin 16. */
  readonly permissions: number
  readonly scheme: string
  readonly id: string
}

/** This version matches any. */
export const ANY_VERSION = -1

/** One operation of a transaction. Each kind but `create` fails unless the znode has `version`. */
export type Step =
  | {
      readonly kind: 'create'
      readonly path: string
      readonly text: string
      readonly ephemeral: boolean
      readonly acl: readonly AclEntry[]
    }
  | { readonly kind: 'delete'; readonly path: string; readonly version: number }
  | { readonly kind: 'set'; readonly path: string; readonly text: string; readonly version: number }
  | { readonly kind: 'check'; readonly path: string; readonly version: number }

const STEP_TYPES = {
  create: REQUEST.create,
  delete: REQUEST.delete,
  set: REQUEST.setData,
  check: REQUEST.check,
} as const

/** Encodes a transaction, of which ZooKeeper applies all steps or none. */
export function multi(steps: readonly Step[]): Buffer {
  const writer = new JuteWriter()
  for (const step of steps) {
    // Each step has a header: its type, whether it ends the list, and an unused error code. A header of type -1 ends the list.
    writer.int(STEP_TYPES[step.kind]).bool(false).int(-1).text(step.path)
    if (step.kind === 'create' || step.kind === 'set') writer.text(step.text)
    if (step.kind === 'create') writeRights(writer, step.acl).int(step.ephemeral ? 1 : 0)
    else writer.int(step.version)
  }
  return writer.int(-1).bool(true).int(-1).bytes()
}

function writeRights(writer: JuteWriter, acl: readonly AclEntry[]): JuteWriter {
  writer.int(acl.length)
  for (const { permissions, scheme, id } of acl) writer.int(permissions).text(scheme).text(id)
  return writer
}

export type MultiOutcome =
  /** `written` has the result of each step that set a value. */
  | { readonly kind: 'applied'; readonly written: readonly Stat[] }
  /** `step`: the one that was refused. */
  | { readonly kind: 'refused'; readonly step: number; readonly fault: number }

/** A refused `multi` has no error in its header. The failed step has the error code, and the other steps have -2 or 0. */
export function readMulti(reader: JuteReader): MultiOutcome {
  const written: Stat[] = []
  const faults: number[] = []
  for (;;) {
    const type = reader.int()
    const isEnd = reader.bool()
    reader.int()
    if (isEnd) break
    // The type -1 marks an error result.
    if (type === -1) faults.push(reader.int())
    else if (type === REQUEST.create) reader.text()
    else if (type === REQUEST.setData) written.push(readStat(reader))
    else if (type !== REQUEST.delete && type !== REQUEST.check)
      throw new MalformedAnswerError(`a result of type ${type}`)
  }
  const step = faults.findIndex((fault) => fault !== 0 && fault !== ZK_ERROR.inconsistency)
  if (step >= 0) return { kind: 'refused', step, fault: faults[step] ?? 0 }
  if (faults.length > 0) return { kind: 'refused', step: 0, fault: ZK_ERROR.inconsistency }
  return { kind: 'applied', written }
}

/** The handshake, which creates a session or resumes one. */
export interface Hello {
  readonly sessionId: bigint
  readonly password: Buffer
  readonly timeoutMs: number
  /** A server that is behind this zxid refuses the handshake. */
  readonly lastSeen: bigint
}

export const NO_PASSWORD = Buffer.alloc(16)

export function hello({ sessionId, password, timeoutMs, lastSeen }: Hello): Buffer {
  // The leading 0 is the protocol version, and the trailing `false` refuses a read-only server.
  const writer = new JuteWriter().int(0).long(lastSeen).int(timeoutMs).long(sessionId).buffer(password)
  return writer.bool(false).frame()
}

/** `timeoutMs` is what the server grants. With 0 or less, the session has expired. */
export type Welcome = Omit<Hello, 'lastSeen'>

export function readWelcome(bytes: Buffer): Welcome {
  const reader = new JuteReader(bytes)
  reader.int()
  const timeoutMs = reader.int()
  const sessionId = reader.long()
  return { timeoutMs, sessionId, password: Buffer.from(reader.buffer()) }
}

export function pathOnly(path: string): Buffer {
  return new JuteWriter().text(path).bytes()
}

export function pathAndWatch(path: string, watch: boolean): Buffer {
  return new JuteWriter().text(path).bool(watch).bytes()
}

/** Requests a persistent watch on a znode and all below it (mode 1), which servers have from 3.6 on. */
export function recursiveWatch(path: string): Buffer {
  return new JuteWriter().text(path).int(1).bytes()
}
