/** The destination of log lines. */
export interface Sink {
  /** Writes whole lines, in order; rejects when they could not be written. May take as long as the disk takes. */
  write(lines: readonly string[]): Promise<void>
  close(): Promise<void>
}

/**
 * Queues lines up to a limit, and writes them in the background. Adding never waits. If the queue is full because the disk or the reader hangs, lines
 * are dropped and counted, and the program goes on.
 */
export class QueueWriter {
  readonly #sink: Sink
  #limit: number
  #queue: string[] = []
  #inFlight = 0
  #lostUnreported = 0
  #lostEver = 0
  #writing: Promise<void> | null = null
  readonly #lostRecordsLine: (lost: number) => string

  constructor(sink: Sink, limit: number, lostRecordsLine: (lost: number) => string) {
    this.#sink = sink
    this.#limit = limit
    this.#lostRecordsLine = lostRecordsLine
  }

  get size(): number {
    return this.#queue.length + this.#inFlight
  }

  get lostEver(): number {
    return this.#lostEver
  }

  /** A limit of 0 or less: no limit. */
  get isFull(): boolean {
    return this.#limit > 0 && this.size >= this.#limit
  }

  add(line: string): void {
    if (this.isFull) {
      this.#lose(1)
      return
    }
    this.#queue.push(line)
    this.#writing ??= this.#writeAll()
  }

  setLimit(limit: number): void {
    this.#limit = limit
  }

  /** Writes what is queued and closes the sink; nothing may be added any more. Never rejects. */
  async finish(): Promise<void> {
    await this.drained()
    try {
      await this.#sink.close()
    } catch {
      // The destination is broken; that may be why it is being closed.
    }
  }

  /** Resolves when everything is written; never rejects. May wait as long as the disk hangs. */
  async drained(): Promise<void> {
    while (this.#writing) await this.#writing
  }

  async #writeAll(): Promise<void> {
    // This yields once, so that lines which are logged together are written together.
    await Promise.resolve()
    while (this.#queue.length > 0) {
      const lines = this.#queue
      this.#queue = []
      this.#inFlight = lines.length
      const lost = this.#lostUnreported
      try {
        await this.#sink.write(lost > 0 ? [...lines, this.#lostRecordsLine(lost)] : lines)
        this.#lostUnreported -= lost
      } catch {
        // The disk is full or gone, so the loss cannot be logged now. It is counted and reported later.
        this.#lose(lines.length)
      }
      this.#inFlight = 0
    }
    this.#writing = null
  }

  #lose(count: number): void {
    this.#lostUnreported += count
    this.#lostEver += count
  }
}
