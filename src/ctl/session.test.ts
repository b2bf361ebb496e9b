import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import type { Instant } from '../cluster/time.ts'
import type { Clock } from '../ports/clock.ts'
import { prettyTable } from '../terminal/pretty.ts'
import { CLEAR } from '../terminal/visible.ts'
import type { Terminal } from './session.ts'
import { processTerminal, type Streams } from './term/process-terminal.ts'
import { withProgress } from './term/progress.ts'
import { askInteger, askText, confirm } from './term/prompts.ts'

function piped(input: string): { readonly terminal: Terminal; readonly output: () => string } {
  const stdin = new PassThrough()
  stdin.end(input)
  let text = ''
  const out = new PassThrough()
  out.on('data', (chunk: Buffer) => (text += chunk.toString()))
  const streams = { input: stdin, output: out, error: out } as unknown as Streams
  return { terminal: processTerminal(streams, () => assert.fail()), output: () => text }
}

test('1.3 with piped input, each line answers one prompt and keeps its spaces, and an empty line selects the default', async () => {
  const { terminal, output } = piped('\n two \r\nlast')
  assert.equal(await askText(terminal, 'A', 'x'), 'x')
  assert.equal(await askText(terminal, 'B'), ' two ')
  assert.equal(await askText(terminal, 'C', ''), 'last')
  await assert.rejects(askText(terminal, 'D'))
  assert.equal(output(), 'A [x]: B: C []: D: ')
})

test('1.3 a prompt without a default is repeated after an empty answer, and an invalid number or yes/no answer gives an error and a new prompt', async () => {
  const { terminal, output } = piped('\n\nx\n 7\n maybe\n YES \n')
  assert.equal(await askInteger(terminal, 'Group'), 7)
  assert.equal(await confirm(terminal, 'Sure?'), true)
  assert.equal(
    output(),
    `${'Group: '.repeat(3)}Error: 'x' is not a valid integer.\nGroup: Sure? [y/N]: Error: invalid input\nSure? [y/N]: `,
  )
})

test('control characters in names from the DCS are replaced on a terminal and kept in a pipe', () => {
  const evil = 'db\u001b]0;title\u0007\u009b2J\r\u202e1\tx\n'
  const shown = (isTTY: boolean): string => {
    let text = ''
    const out = { isTTY, write: (more: string) => (text += more) }
    const streams = { input: new PassThrough(), output: out, error: out } as unknown as Streams
    processTerminal(streams, () => assert.fail()).write(evil)
    return text
  }
  assert.equal(shown(true), 'db\ufffd]0;title\ufffd\ufffd2J\ufffd\ufffd1\tx\n')
  assert.equal(shown(false), evil)
})

test('4.5 a wide character takes two columns, and a combining character takes none', () => {
  const table = prettyTable(
    [
      { header: 'M', align: 'left' },
      { header: 'N', align: 'right' },
    ],
    [
      ['日本', 'e\u0301'],
      ['abcde', '12'],
    ],
  )
  assert.equal(
    table,
    '+-------+----+\n| M     |  N |\n+-------+----+\n| 日本  |  e\u0301 |\n| abcde | 12 |\n+-------+----+\n',
  )
})

test('4.5 a title that is wider than its table is truncated', () => {
  assert.equal(prettyTable([{ header: 'A', align: 'left' }], [], ' Cluster: x '), '+ Cl+\n| A |\n+---+\n+---+\n')
})

test('12.3 during a long wait a terminal shows a progress line, which is erased when the wait ends', async () => {
  let now = 0
  let shown = ''
  const steps: (() => void)[] = []
  const clock = {
    now: () => now as Instant,
    sleep: (ms: number, signal: AbortSignal) =>
      new Promise<void>((resolve) => {
        signal.addEventListener('abort', () => resolve(), { once: true })
        steps.push(() => {
          now += ms
          resolve()
        })
      }),
  } as unknown as Clock
  const terminal = {
    showsProgress: true,
    writeError: (text: string) => (shown += text),
    clear: () => (shown += CLEAR.line),
  } as unknown as Terminal
  let finish: (value: string) => void = () => {}
  const work = new Promise<string>((resolve) => (finish = resolve))
  const waiting = withProgress({ terminal, clock }, 'Waiting for db1', 20_000, () => work)
  for (let i = 0; i < 2; i += 1) {
    steps.at(-1)?.()
    await new Promise((resolve) => setImmediate(resolve))
  }
  finish('done')
  assert.equal(await waiting, 'done')
  assert.equal(
    shown,
    '\r\u001b[KWaiting for db1, 2 s of at most 20 s\r\u001b[KWaiting for db1, 3 s of at most 20 s\r\u001b[K',
  )
})
