import { isIP } from 'node:net'
import * as v from 'valibot'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { NodeId } from '../core/types.ts'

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
export type Replacement = s.Output<typeof Replacement>
const Replacement = s.lazy(() => s.object({ group: s.text, replaces: v.array(s.text) }))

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

/** The JSON of a greeting. A client's `id` is `null`. */
export const HelloDocument = s.lazy(() =>
  s.object({
    id: v.nullable(NodeId),
    cluster: s.orAbsent(s.text),
    ranBefore: s.mark,
    secured: s.boolean,
    nonce: s.text,
    key: s.text,
    token: s.orAbsent(s.text),
    tokenHash: s.orAbsent(s.text),
    callee: s.orAbsent(s.text),
    refused: s.orAbsent(
      v.pipe(
        s.text,
        v.check((address) => isIP(address) !== 0),
      ),
    ),
    replacement: s.orAbsent(Replacement),
  }),
)

function readHello(text: string): Hello | null {
  const document = s.read(HelloDocument, parseJson(text))
  if (!document) return null
  const { id, cluster, ranBefore, nonce, key, ...rest } = document
  const peer: Peer =
    id === null
      ? { kind: 'client' }
      : { kind: 'member', id, ...(cluster !== undefined && { cluster }), ...(ranBefore && { ranBefore }) }
  return { ...rest, peer, nonce: Buffer.from(nonce, 'base64'), publicKey: Buffer.from(key, 'base64') }
}
