/**
 * Framing for the TCP connections between Raft members. The byte stream is cut into frames, and each frame carries either a whole text (one JSON
 * message) or a part of a long one, such as a snapshot.
 */

/** The longest frame in bytes. It limits the memory that an unauthenticated peer can make this member hold. */
export const FRAME_MAX = 512 * 1024

/** A frame is its length in four bytes, and that many bytes. */
export function frame(body: Buffer): Buffer {
  const framed = Buffer.allocUnsafe(4 + body.length)
  framed.writeUInt32BE(body.length, 0)
  body.copy(framed, 4)
  return framed
}

/** Cuts a stream of bytes into frames. */
export class FrameReader {
  /** The bytes of the frame that has not arrived completely yet. */
  #kept: Buffer = Buffer.alloc(0)

  /** @returns the frames that are now complete, or `null` if a frame is longer than `FRAME_MAX` */
  push(bytes: Buffer): Buffer[] | null {
    this.#kept = this.#kept.length === 0 ? bytes : Buffer.concat([this.#kept, bytes])
    const frames: Buffer[] = []
    while (this.#kept.length >= 4) {
      const length = this.#kept.readUInt32BE(0)
      if (length > FRAME_MAX) return null
      if (this.#kept.length < 4 + length) break
      frames.push(this.#kept.subarray(4, 4 + length))
      this.#kept = this.#kept.subarray(4 + length)
    }
    // A small remainder is copied, because a slice would keep the whole large buffer alive.
    if (this.#kept.length > 0 && this.#kept.length < bytes.length / 2) this.#kept = Buffer.from(this.#kept)
    return frames
  }
}

/** The first byte of a frame's body is one of these three. */
const WHOLE = 0
const PART = 1
const LAST_PART = 2

/** Longer texts are sent in parts, so that short texts can pass between the parts. */
export const PART_BYTES = 64 * 1024
/** A reassembled text may be at most this long. */
export const TEXT_MAX = 64 * 1024 * 1024

/** Returns the body of a frame that carries a whole text. */
export function wholeText(body: Buffer): Buffer {
  return Buffer.concat([Buffer.from([WHOLE]), body])
}

/** Splits a long text into parts for sending. */
export class Parts {
  readonly #body: Buffer
  #at = 0

  constructor(body: Buffer) {
    this.#body = body
  }

  get isDone(): boolean {
    return this.#at >= this.#body.length
  }

  next(): Buffer {
    const part = this.#body.subarray(this.#at, this.#at + PART_BYTES)
    this.#at += part.length
    return Buffer.concat([Buffer.from([this.isDone ? LAST_PART : PART]), part])
  }
}

/** Reassembles long texts from their parts. */
export class TextReader {
  #parts: Buffer[] = []
  #bytes = 0

  /** @returns a complete text, `undefined` if more parts will follow, or `null` if the input is malformed or too long */
  push(body: Buffer): string | null | undefined {
    const rest = body.subarray(1)
    switch (body[0] ?? PART) {
      case WHOLE:
        return rest.toString('utf8')
      case PART:
      case LAST_PART: {
        this.#bytes += rest.length
        if (this.#bytes > TEXT_MAX) return null
        this.#parts.push(Buffer.from(rest))
        if (body[0] === PART) return undefined
        const text = Buffer.concat(this.#parts).toString('utf8')
        this.#parts = []
        this.#bytes = 0
        return text
      }
      default:
        return null
    }
  }
}
