/** An answer that is not what the protocol says. The connection that it came on is of no use any more. */
export class MalformedAnswerError extends Error {}

/** Writes records in Jute, ZooKeeper's wire format: big-endian numbers, texts and buffers with their length before them. */
export class JuteWriter {
  readonly #parts: Buffer[] = []

  int(value: number): this {
    const part = Buffer.alloc(4)
    part.writeInt32BE(value)
    this.#parts.push(part)
    return this
  }

  long(value: bigint): this {
    const part = Buffer.alloc(8)
    part.writeBigInt64BE(value)
    this.#parts.push(part)
    return this
  }

  bool(value: boolean): this {
    this.#parts.push(Buffer.of(value ? 1 : 0))
    return this
  }

  buffer(value: Buffer): this {
    this.int(value.length)
    this.#parts.push(value)
    return this
  }

  text(value: string): this {
    return this.buffer(Buffer.from(value))
  }

  raw(value: Buffer): this {
    this.#parts.push(value)
    return this
  }

  /** The bytes with their length in front, as they are sent. */
  frame(): Buffer {
    const body = this.bytes()
    const length = Buffer.alloc(4)
    length.writeInt32BE(body.length)
    return Buffer.concat([length, body])
  }

  bytes(): Buffer {
    return Buffer.concat(this.#parts)
  }
}

/** Reads one record. @throws {MalformedAnswerError} where it ends too early or a length makes no sense */
export class JuteReader {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  get atEnd(): boolean {
    return this.#at === this.#bytes.length
  }

  int(): number {
    return this.#take(4).readInt32BE()
  }

  long(): bigint {
    return this.#take(8).readBigInt64BE()
  }

  bool(): boolean {
    return this.#take(1)[0] !== 0
  }

  /** A length of -1 stands for no buffer, which is as good as an empty one. */
  buffer(): Buffer {
    const length = this.int()
    if (length < -1) throw new MalformedAnswerError(`a length of ${length}`)
    return length === -1 ? Buffer.alloc(0) : this.#take(length)
  }

  text(): string {
    return this.buffer().toString()
  }

  /** The count is checked against the record's size, because each text takes at least four bytes. */
  texts(): string[] {
    const count = this.int()
    if (count > this.#bytes.length / 4) throw new MalformedAnswerError(`a list of ${count}`)
    return Array.from({ length: Math.max(0, count) }, () => this.text())
  }

  #take(length: number): Buffer {
    const end = this.#at + length
    if (end > this.#bytes.length) throw new MalformedAnswerError('an answer that ends too early')
    const part = this.#bytes.subarray(this.#at, end)
    this.#at = end
    return part
  }
}
