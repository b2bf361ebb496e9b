import { MalformedAnswerError } from './jute.ts'

/** The longest record that is accepted. Real answers are far shorter, because by default a server stores no value above 1 MiB. */
const LONGEST = 16 * 1024 * 1024

/** Cuts what arrives into records, each of which has its length in front. */
export class Frames {
  #pieces: Buffer[] = []
  #size = 0

  /** @throws {MalformedAnswerError} for a length that no record has */
  push(piece: Buffer): readonly Buffer[] {
    const records: Buffer[] = []
    this.#pieces.push(piece)
    this.#size += piece.length
    for (;;) {
      if (this.#size < 4) return records
      if ((this.#pieces[0]?.length ?? 0) < 4) this.#join()
      const length = this.#pieces[0]?.readInt32BE() ?? 0
      if (length < 0 || length > LONGEST) throw new MalformedAnswerError(`an answer of ${length} bytes`)
      if (this.#size < 4 + length) return records
      const all = this.#join()
      this.#pieces = [all.subarray(4 + length)]
      this.#size -= 4 + length
      records.push(all.subarray(4, 4 + length))
    }
  }

  #join(): Buffer {
    const all = this.#pieces.length === 1 ? (this.#pieces[0] as Buffer) : Buffer.concat(this.#pieces)
    this.#pieces = [all]
    return all
  }
}
