import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'

const EXIT = fileURLToPath(new URL('./exit.js', import.meta.url))
const MIB = 1 << 20

/** Starts a program that writes 1 MiB to standard output and exits with code 7. */
function writer(): ReturnType<typeof spawn> & { readonly stdout: NodeJS.ReadableStream } {
  const program = `import { exitAfterOutput } from ${JSON.stringify(EXIT)}
process.stdout.write('x'.repeat(${MIB}))
exitAfterOutput(7)`
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  return Object.assign(child, { stdout: child.stdout })
}

test('a program does not exit until a slow reader has got all of its output, and keeps its exit code', async () => {
  const child = writer()
  const ended = new Promise<number | null>((resolve) => child.once('close', resolve))
  // The pipe is full long before the reader begins, so the program has finished and waits to exit.
  await new Promise((resolve) => child.stdout.once('readable', resolve))
  let length = 0
  for await (const chunk of child.stdout) length += chunk.length
  assert.deepEqual([length, await ended], [MIB, 7])
})

test('a program whose standard output was closed by the reader exits with code 1 and prints no error', async () => {
  const program = `import { exitOnClosedPipe } from ${JSON.stringify(EXIT)}
exitOnClosedPipe()
setTimeout(() => process.stdout.write('x'.repeat(${MIB})), 200)`
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], { stdio: ['ignore', 'pipe', 'pipe'] })
  child.stdout.destroy()
  let said = ''
  child.stderr.on('data', (text: Buffer) => (said += text.toString()))
  const code = await new Promise((resolve) => child.once('close', resolve))
  assert.deepEqual([code, said], [1, ''])
})

test('a program that waits to flush its output exits with its own code when the reader closes the pipe', async () => {
  const child = writer()
  const ended = new Promise<number | null>((resolve) => child.once('exit', resolve))
  await new Promise((resolve) => child.stdout.once('readable', resolve))
  child.stdout.destroy()
  assert.equal(await ended, 7)
})
