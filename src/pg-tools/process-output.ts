/* Reads the output of a child process in bounded memory, either line by line or as a text of limited size. */
interface Collected {
  text(): string
  readonly done: Promise<void>
}

/** A line that does not end is handed over in pieces of this many characters. */
const LINE_MAX = 64 * 1024

/** Passes each line to `take` as it comes, and collects nothing. A line for which `take` returns false goes to this program's stderr. */
export function followLines(stream: NodeJS.ReadableStream | null, take: (line: string) => boolean): Collected {
  if (!stream) return { text: () => '', done: Promise.resolve() }
  let rest = ''
  const deliver = (line: string): void => {
    if (!take(line)) process.stderr.write(`${line}\n`)
  }
  stream.setEncoding('utf8')
  stream.on('data', (piece: string) => {
    const lines = (rest + piece).split(/\r\n|\r(?!$)|\n/)
    rest = lines.pop() ?? ''
    for (const line of lines) deliver(line)
    if (rest.length < LINE_MAX) return
    deliver(rest)
    rest = ''
  })
  const atEnd = (): void => {
    if (rest !== '') deliver(rest.replace(/\r$/, ''))
    rest = ''
  }
  return { text: () => '', done: closed(stream).then(atEnd) }
}

/** A stream error counts as the end of the output, because the exit code reports any failure. */
function closed(stream: NodeJS.ReadableStream): Promise<void> {
  return new Promise((resolve) => {
    stream.on('close', resolve)
    stream.on('error', () => resolve())
  })
}

/** Keeps about the `first` or the `last` `bytes` of the output. */
export function collect(stream: NodeJS.ReadableStream | null, keep: 'first' | 'last', bytes: number): Collected {
  if (!stream) return { text: () => '', done: Promise.resolve() }
  const chunks: Buffer[] = []
  let size = 0
  stream.on('data', (chunk: Buffer) => {
    if (keep === 'first' && size >= bytes) return
    chunks.push(chunk)
    size += chunk.length
    if (keep === 'first') return
    while (size - (chunks[0]?.length ?? 0) >= bytes) size -= chunks.shift()?.length ?? 0
  })
  return { text: () => Buffer.concat(chunks).toString('utf8'), done: closed(stream) }
}
