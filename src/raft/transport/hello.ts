import { isIP } from 'node:net'
import { isObject, isTexts, type Json, parseJson } from '../../cluster/text/json.ts'
import { type NodeId, nodeId } from '../core/types.ts'

/**
 * The other end of a connection. A client only sends requests, and is not part of the group. A witness has no `cluster`.
 * `ranBefore`: the member's host had the files of an existing cluster when it started.
 */
export type Peer =
  | {
      readonly kind: 'member'
      readonly id: NodeId
      readonly cluster?: string | undefined
      readonly ranBefore?: boolean
    }
  | { readonly kind: 'client' }

/** The ID of a group that `matriarchctl recover` has founded, and the IDs of the groups that it replaces. */
export interface Replacement {
  readonly group: string
  readonly replaces: readonly string[]
}

/** Both sides send this greeting first, unencrypted. */
export interface Hello {
  readonly peer: Peer
  /** Whether what follows is encrypted and authenticated by the common password. */
  readonly secured: boolean
  readonly nonce: Buffer
  /** An ephemeral X25519 key for this connection. */
  readonly publicKey: Buffer
  /** In a group without a password or TLS, the initiator sends its token and the acceptor the hash of its own (`Gate`). */
  readonly token?: string | undefined
  readonly tokenHash?: string | undefined
  /** In such a group, the initiator also sends the node ID that its membership has for the address that it calls. */
  readonly callee?: string | undefined
  /** The acceptor does not admit the initiator, which it sees at this IP address. */
  readonly refused?: string | undefined
  /** Comes with a refusal, so that a member of a replaced group stops although it cannot ask. */
  readonly replacement?: Replacement | undefined
}

export const VERSION = 1
const MAGIC = Buffer.from('MTRCHRF', 'latin1')
/** Magic, version, length of the JSON that follows. */
const HEADER = MAGIC.length + 1 + 2
const HELLO_MAX = 1024
/** A peer that uses TLS begins with one of these bytes. */
const TLS_HANDSHAKE = 0x16
const TLS_ALERT = 0x15

export function printHello({ peer, secured, nonce, publicKey, ...rest }: Hello): Buffer {
  const member =
    peer.kind === 'member' ? { id: peer.id, cluster: peer.cluster, ranBefore: peer.ranBefore } : { id: null }
  const json = { ...member, secured, nonce: nonce.toString('base64'), key: publicKey.toString('base64'), ...rest }
  const body = Buffer.from(JSON.stringify(json), 'utf8')
  const header = Buffer.alloc(HEADER)
  MAGIC.copy(header)
  header.writeUInt8(VERSION, MAGIC.length)
  header.writeUInt16BE(body.length, MAGIC.length + 1)
  return Buffer.concat([header, body])
}

export type HelloOutcome =
  | { readonly kind: 'more' }
  | { readonly kind: 'hello'; readonly hello: Hello; readonly bytes: Buffer; readonly rest: Buffer }
  | { readonly kind: 'refused'; readonly reason: string }

/** @param received all bytes that have arrived so far */
export function parseHello(received: Buffer): HelloOutcome {
  if (received[0] === TLS_HANDSHAKE || received[0] === TLS_ALERT) {
    return { kind: 'refused', reason: 'it uses TLS, and here raft.cert is not set' }
  }
  const known = Math.min(received.length, MAGIC.length)
  if (!received.subarray(0, known).equals(MAGIC.subarray(0, known))) {
    return { kind: 'refused', reason: 'it does not speak the protocol of Matriarch' }
  }
  if (received.length < HEADER) return { kind: 'more' }
  const version = received.readUInt8(MAGIC.length)
  if (version !== VERSION) {
    return {
      kind: 'refused',
      reason: `it speaks version ${version} of the protocol, and only ${VERSION} is understood`,
    }
  }
  const end = HEADER + received.readUInt16BE(MAGIC.length + 1)
  if (end > HEADER + HELLO_MAX) return { kind: 'refused', reason: 'its greeting is too long' }
  if (received.length < end) return { kind: 'more' }
  const hello = readHello(received.subarray(HEADER, end).toString('utf8'))
  if (!hello) return { kind: 'refused', reason: 'its greeting cannot be understood' }
  return { kind: 'hello', hello, bytes: received.subarray(0, end), rest: received.subarray(end) }
}

function readHello(text: string): Hello | null {
  const json = parseJson(text)
  if (!isObject(json)) return null
  const { id, secured, nonce, key, cluster, ranBefore, token, tokenHash, callee, refused, replacement } = json
  if ((id !== null && typeof id !== 'string') || typeof secured !== 'boolean') return null
  if (typeof nonce !== 'string' || typeof key !== 'string') return null
  const peer: Peer =
    id === null
      ? { kind: 'client' }
      : {
          kind: 'member',
          id: nodeId(id),
          ...(typeof cluster === 'string' && { cluster }),
          ...(ranBefore === true && { ranBefore }),
        }
  return {
    peer,
    secured,
    nonce: Buffer.from(nonce, 'base64'),
    publicKey: Buffer.from(key, 'base64'),
    ...(typeof token === 'string' && { token }),
    ...(typeof tokenHash === 'string' && { tokenHash }),
    ...(typeof callee === 'string' && { callee }),
    ...(typeof refused === 'string' && isIP(refused) !== 0 && { refused }),
    ...readReplacement(replacement),
  }
}

function readReplacement(value: Json | undefined): Pick<Hello, 'replacement'> {
  if (!isObject(value)) return {}
  const { group, replaces } = value
  return typeof group === 'string' && isTexts(replaces) ? { replacement: { group, replaces } } : {}
}
