import { openSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { ReadStream } from 'node:tty'
import { readAtMost } from '../../files/read.ts'
import { CLEAR, withoutControlCharacters } from '../../terminal/visible.ts'
import type { Terminal } from '../session.ts'

export interface Streams {
  readonly input: ReadStream
  readonly output: NodeJS.WriteStream
  readonly error: NodeJS.WriteStream
}

/**
 * Wraps the terminal, or the pipes in its place. A pipe has a single reader, so that lines that arrive together answer
 * several prompts. A terminal is held only while a prompt is open, so that an editor or a pager can use it.
 */
export function processTerminal(streams: Streams, onInterrupt: () => void): Terminal {
  const { input, output, error } = streams

  const isTerminal = input.isTTY
  let piped: AsyncIterator<string, undefined> | null = null
  const askPipe = async (question: string): Promise<string | null> => {
    output.write(question)
    piped ??= createInterface({ input, terminal: false, crlfDelay: Number.POSITIVE_INFINITY })[Symbol.asyncIterator]()
    return (await piped.next()).value ?? null
  }
  return {
    isInteractive: output.isTTY,
    showsProgress: error.isTTY,
    get width() {
      return output.isTTY ? output.columns : undefined
    },
    // Control characters are escaped only for a terminal. A pipe or a file gets the text unchanged.
    write: (text) => void output.write(output.isTTY ? withoutControlCharacters(text) : text),
    writeError: (text) => void error.write(error.isTTY ? withoutControlCharacters(text) : text),
    clear: (what) => void (what === 'screen' ? output : error).write(CLEAR[what]),
    readLine: (question) => (isTerminal ? askTerminal(streams, question, onInterrupt) : askPipe(question)),
    readSecret: async (question) => {
      const terminal = isTerminal ? input : controllingTerminal()
      if (terminal) return askHidden(terminal, output, question, onInterrupt)
      error.write('Warning: Password input may be echoed.\n')
      return askPipe(question)
    },
    readAll: async (maxBytes) => String(await readAtMost(input, maxBytes)),
  }
}

function askTerminal(streams: Streams, question: string, onInterrupt: () => void): Promise<string | null> {
  const reader = createInterface({
    input: streams.input,
    output: streams.output,
    terminal: streams.output.isTTY,
    historySize: 0,
  })
  return new Promise((resolve) => {
    let answer: string | null = null
    reader.on('SIGINT', onInterrupt)
    reader.on('close', () => resolve(answer))
    reader.question(withoutControlCharacters(question), (line) => {
      answer = line
      reader.close()
    })
  })
}

/** Passwords are read from the controlling terminal even if standard input is a pipe. */
function controllingTerminal(): ReadStream | null {
  try {
    return new ReadStream(openSync('/dev/tty', 'r'))
  } catch {
    return null
  }
}

/**
 * Reads a password. Raw mode turns off the echo. It also turns off line editing and Ctrl-C, so this function handles Ctrl-C (U+0003), Ctrl-D (U+0004)
 * and Backspace itself.
 */
async function askHidden(
  terminal: ReadStream,
  output: NodeJS.WriteStream,
  question: string,
  onInterrupt: () => void,
): Promise<string | null> {
  output.write(question)
  terminal.setRawMode(true)
  try {
    return await new Promise((resolve) => {
      let typed = ''
      terminal.on('data', (chunk: Buffer | string) => {
        for (const key of String(chunk)) {
          if (key === '\u0003') onInterrupt()
          else if (key === '\r' || key === '\n') resolve(typed)
          else if (key === '\u0004') resolve(typed === '' ? null : typed)
          else if (key === '\u007f' || key === '\b') typed = typed.slice(0, -1)
          else typed += key
        }
      })
    })
  } finally {
    terminal.removeAllListeners('data')
    terminal.setRawMode(false)
    terminal.pause()
    output.write('\n')
  }
}
