/** Encrypts and authenticates the connections between Raft members with their common `raft.password`, which needs no certificates. */
import {
  createCipheriv,
  createDecipheriv,
  createHash,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  hkdfSync,
  type KeyObject,
  pbkdf2,
  randomBytes,
} from 'node:crypto'
import { promisify } from 'node:util'

/** Key stretching makes it expensive to guess the password for an attacker who impersonates a member. */
const ITERATIONS = 100_000
const TAG_BYTES = 16

/** Derives the secret from the password. That takes about 50 ms, once at the start. */
export async function stretchPassword(password: string): Promise<Buffer> {
  return promisify(pbkdf2)(password, 'matriarch raft 1', ITERATIONS, 32, 'sha256')
}

/** Each side creates these values anew for each connection. */
export interface Ephemeral {
  readonly nonce: Buffer
  readonly publicKey: Buffer
  readonly privateKey: KeyObject
}

export function newEphemeral(): Ephemeral {
  const { publicKey, privateKey } = generateKeyPairSync('x25519')
  return { nonce: randomBytes(32), publicKey: publicKey.export({ type: 'spki', format: 'der' }), privateKey }
}

/**
 * Derives the keys for both directions of one connection from the key exchange, the password and both greetings. An eavesdropper cannot
 * read the traffic even with the password, and a peer without the password cannot take part.
 * @throws if the other side's public key is invalid
 */
export function connectionKeys(
  secret: Buffer,
  own: Ephemeral,
  otherPublicKey: Buffer,
  greetings: { readonly initiator: Buffer; readonly acceptor: Buffer },
): { readonly fromInitiator: Buffer; readonly fromAcceptor: Buffer } {
  const publicKey = createPublicKey({ key: otherPublicKey, type: 'spki', format: 'der' })
  const shared = diffieHellman({ privateKey: own.privateKey, publicKey })
  const greetingsHash = createHash('sha256').update(greetings.initiator).update(greetings.acceptor).digest()
  const key = Buffer.concat([shared, secret])
  const keys = Buffer.from(hkdfSync('sha256', key, greetingsHash, 'matriarch raft channel', 64))
  return { fromInitiator: keys.subarray(0, 32), fromAcceptor: keys.subarray(32) }
}

/** Uses AES-256-GCM with a counter as the nonce, so frames cannot be changed, dropped, replayed or reordered unnoticed. */
export class Encryptor {
  readonly #key: Buffer
  #count = 0

  constructor(key: Buffer) {
    this.#key = key
  }

  encrypt(plain: Buffer): Buffer {
    const cipher = createCipheriv('aes-256-gcm', this.#key, counter(this.#count))
    this.#count += 1
    return Buffer.concat([cipher.update(plain), cipher.final(), cipher.getAuthTag()])
  }
}

/** Decrypts the frames of the other side's `Encryptor`. */
export class Decryptor {
  readonly #key: Buffer
  #count = 0

  constructor(key: Buffer) {
    this.#key = key
  }

  /** @returns `null` unless the frame was encrypted with this key and is the next in order */
  decrypt(encrypted: Buffer): Buffer | null {
    if (encrypted.length < TAG_BYTES) return null
    const decipher = createDecipheriv('aes-256-gcm', this.#key, counter(this.#count), { authTagLength: TAG_BYTES })
    this.#count += 1
    decipher.setAuthTag(encrypted.subarray(encrypted.length - TAG_BYTES))
    try {
      return Buffer.concat([decipher.update(encrypted.subarray(0, encrypted.length - TAG_BYTES)), decipher.final()])
    } catch {
      return null
    }
  }
}

function counter(count: number): Buffer {
  const nonce = Buffer.alloc(12)
  nonce.writeBigUInt64BE(BigInt(count), 4)
  return nonce
}
