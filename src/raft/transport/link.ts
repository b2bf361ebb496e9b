import type { Socket } from 'node:net'
import { FrameReader, frame, PART_BYTES, Parts, TEXT_MAX, TextReader, wholeText } from './frames.ts'
import { type Gate, refusalText } from './gate.ts'
import { type Hello, type Peer, parseHello, printHello } from './hello.ts'
import { connectionKeys, Decryptor, Encryptor, newEphemeral } from './keys.ts'
import { connectionErrorText } from './tls.ts'

export interface LinkOptions {
  readonly socket: Socket
  readonly side: 'initiator' | 'acceptor'
  readonly self: Peer
  /** The secret is derived from the password. With `null`, the link itself encrypts nothing. */
  readonly secret: Buffer | null
  /** Only a member of a group without a password or TLS has one. */
  readonly gate?: Gate | null
  /** The node ID that an initiator with a gate expects on the other side. */
  readonly callee?: string | undefined
  /** This is called with the other side's greeting, even if that refuses this side. */
  readonly onGreeting?: (hello: Hello) => void
  readonly onReady: (link: Link) => void
  readonly onText: (link: Link, text: string) => void
  /** This is called exactly once, however the link ends. `reason` is for the log. */
  readonly onClose: (link: Link, reason: string) => void
}

/** At most this much is buffered for a peer that does not read. Further messages are dropped, which Raft tolerates. */
const WAITING_MAX = 4 * 1024 * 1024
/** The first frame of each side. With a password it is encrypted, so being able to read it proves that both sides know the password. */
const CONFIRMATION = Buffer.from('ready')

/**
 * One connection of the built-in Raft to a member or a client. The two sides exchange greetings, derive the encryption keys from them and
 * `raft.password`, and prove that they know that password. Then they send text messages in both directions.
 */
export class Link {
  readonly #options: LinkOptions
  /** A key pair and a nonce for this connection alone. */
  readonly #ephemeralKey = newEphemeral()
  readonly #ownHello: Buffer
  readonly #frames = new FrameReader()
  readonly #texts = new TextReader()
  #state: 'greeting' | 'proving' | 'ready' | 'closed' = 'greeting'
  #wasReady = false
  #wasRefused = false
  #greetingBytes: Buffer = Buffer.alloc(0)
  #encryptor: Encryptor | null = null
  #decryptor: Decryptor | null = null
  #peer: Peer = { kind: 'client' }
  /** Long messages are sent in parts as the socket drains, so that short ones such as heartbeats can pass between the parts. */
  #longTexts: Parts[] = []
  #longTextBytes = 0

  constructor(options: LinkOptions) {
    this.#options = options
    const { socket, side, self, secret, gate, callee } = options
    const { nonce, publicKey } = this.#ephemeralKey
    const proof = side === 'initiator' ? { token: gate?.token, callee } : { tokenHash: gate?.tokenHash }
    this.#ownHello = printHello({ peer: self, secured: secret !== null, nonce, publicKey, ...proof })
    socket.setNoDelay(true)
    socket.setKeepAlive(true, 5000)
    socket.on('data', (bytes: Buffer) => this.#onData(bytes))
    socket.on('drain', () => this.#sendParts())
    socket.on('error', (error) => this.close(connectionErrorText(error)))
    socket.on('close', () =>
      this.close(this.#state === 'ready' ? 'the connection was closed' : 'it hung up; its log may say why'),
    )
    if (side === 'initiator') socket.write(this.#ownHello)
  }

  /** The identity of the other side, as far as it could prove it. This is valid once the link is ready. */
  get peer(): Peer {
    return this.#peer
  }

  get isReady(): boolean {
    return this.#state === 'ready'
  }

  /** The link completed its handshake, even if it is closed now. */
  get wasReady(): boolean {
    return this.#wasReady
  }

  /** The other side's gate has not admitted this side. */
  get wasRefused(): boolean {
    return this.#wasRefused
  }

  /** @returns false when too much is waiting already, or nothing can be sent: the text is lost */
  send(text: string): boolean {
    if (this.#state !== 'ready') return false
    const body = Buffer.from(text, 'utf8')
    const { socket } = this.#options
    if (body.length > PART_BYTES) {
      if (body.length + this.#longTextBytes > TEXT_MAX) return false
      this.#longTexts.push(new Parts(body))
      this.#longTextBytes += body.length
      this.#sendParts()
      return true
    }
    if (socket.writableLength > WAITING_MAX) return false
    this.#write(wholeText(body))
    return true
  }

  close(reason: string): void {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    this.#longTexts = []
    this.#options.socket.destroy()
    this.#options.onClose(this, reason)
  }

  #sendParts(): void {
    const { socket } = this.#options
    while (this.#longTexts[0] && this.#state === 'ready' && socket.writableLength < 2 * PART_BYTES) {
      const parts = this.#longTexts[0]
      this.#write(parts.next())
      if (!parts.isDone) continue
      this.#longTexts.shift()
      if (this.#longTexts.length === 0) this.#longTextBytes = 0
    }
  }

  #write(body: Buffer): void {
    this.#options.socket.write(frame(this.#encryptor ? this.#encryptor.encrypt(body) : body))
  }

  #onData(bytes: Buffer): void {
    if (this.#state === 'closed') return
    if (this.#state !== 'greeting') {
      this.#onFrames(bytes)
      return
    }
    this.#greetingBytes = Buffer.concat([this.#greetingBytes, bytes])
    const outcome = parseHello(this.#greetingBytes)
    if (outcome.kind === 'more') return
    if (this.#refuseAtGate(outcome.kind === 'hello' ? outcome.hello : null)) return
    // The acceptor answers even a refused greeting, so that the other side can log what does not match.
    if (this.#options.side === 'acceptor') this.#options.socket.write(this.#ownHello)
    if (outcome.kind === 'refused') {
      this.close(outcome.reason)
      return
    }
    this.#greetingBytes = Buffer.alloc(0)
    const problem = this.#acceptGreeting(outcome.hello, Buffer.from(outcome.bytes))
    if (problem !== null) {
      this.close(problem)
      return
    }
    if (outcome.rest.length > 0) this.#onFrames(Buffer.from(outcome.rest))
  }

  /** Refuses a caller that the gate does not admit. The answer has no node ID, because that would open other gates. */
  #refuseAtGate(hello: Hello | null): boolean {
    const { socket, side, gate } = this.#options
    const source = socket.remoteAddress ?? ''
    if (side === 'initiator' || !gate || gate.admits(source, hello)) return false
    const { nonce, publicKey } = this.#ephemeralKey
    const refusal = {
      secured: false,
      nonce,
      publicKey,
      tokenHash: gate.tokenHash,
      refused: source,
      replacement: gate.replacement,
    }
    socket.write(printHello({ peer: { kind: 'client' }, ...refusal }))
    if (hello) this.#peer = hello.peer
    this.close("this group has no raft.password, and that is no member's host")
    return true
  }

  /** Derives the keys from the peer's greeting. @returns why the connection must be closed, or `null` if the handshake goes on */
  #acceptGreeting(hello: Hello, bytes: Buffer): string | null {
    const { secret, side } = this.#options
    if (hello.secured !== (secret !== null)) {
      return hello.secured ? 'it uses raft.password, and here is none' : 'it uses no raft.password, and here is one'
    }
    this.#options.onGreeting?.(hello)
    if (hello.refused !== undefined) {
      this.#wasRefused = true
      return refusalText(hello.refused)
    }
    this.#peer = hello.peer
    if (secret) {
      const greetings =
        side === 'initiator'
          ? { initiator: this.#ownHello, acceptor: bytes }
          : { initiator: bytes, acceptor: this.#ownHello }
      try {
        const keys = connectionKeys(secret, this.#ephemeralKey, hello.publicKey, greetings)
        this.#encryptor = new Encryptor(side === 'initiator' ? keys.fromInitiator : keys.fromAcceptor)
        this.#decryptor = new Decryptor(side === 'initiator' ? keys.fromAcceptor : keys.fromInitiator)
      } catch {
        return 'its key cannot be used'
      }
    }
    this.#state = 'proving'
    // The initiator proves itself first, so that the acceptor sends an unauthenticated peer nothing that helps to guess the password.
    if (side === 'initiator') this.#write(CONFIRMATION)
    return null
  }

  #onFrames(bytes: Buffer): void {
    const frames = this.#frames.push(bytes)
    if (!frames) {
      this.close('it sent something that is no message')
      return
    }
    for (const encrypted of frames) {
      const body = this.#decryptor ? this.#decryptor.decrypt(encrypted) : encrypted
      if (body === null) {
        this.close(this.#state === 'proving' ? 'its raft.password is another one' : 'a message was tampered with')
        return
      }
      if (this.#state === 'proving') this.#checkConfirmation(body)
      else this.#onBody(body)
      if ((this.#state as string) === 'closed') return
    }
  }

  #checkConfirmation(body: Buffer): void {
    if (!body.equals(CONFIRMATION)) {
      this.close('it does not keep to the protocol')
      return
    }
    if (this.#options.side === 'acceptor') this.#write(CONFIRMATION)
    this.#state = 'ready'
    this.#wasReady = true
    this.#options.onReady(this)
  }

  #onBody(body: Buffer): void {
    const text = this.#texts.push(body)
    // `null`: the frame is malformed. `undefined`: more parts of a long message are to come.
    if (text === null) this.close('it sent something that is no message')
    else if (text !== undefined) this.#options.onText(this, text)
  }
}
