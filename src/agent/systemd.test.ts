import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { setImmediate as settled } from 'node:timers/promises'
import { LogBook, systemClock, until } from '../../test/support/real.ts'
import { ManualClock } from '../api/testing/clocks.ts'
import { ServiceState, serviceState } from './systemd.ts'

function scene() {
  const clock = new ManualClock()
  const sent: string[] = []
  const send = async (assignments: readonly string[]): Promise<void> => void sent.push(assignments[0] ?? '')
  const service = new ServiceState(Promise.resolve(send), clock, new LogBook())
  void service.reportReadyAfterGrace()
  return { clock, sent, service }
}

test('an agent that still waits for the DCS sends READY=1 to systemd after 10 s, and from then on acknowledges reloads', async () => {
  const { clock, sent, service } = scene()
  service.reloadAsked()
  await clock.advance(9999)
  assert.deepEqual(sent, [])
  await clock.advance(1)
  assert.deepEqual(sent, ['READY=1'])
  service.reloadAsked()
  service.reportReady()
  service.reloadAsked()
  await settled()
  assert.deepEqual(sent, ['READY=1', 'RELOADING=1', 'READY=1', 'READY=1'])
})

test('an agent that has sent STOPPING=1 to systemd does not send READY=1 afterwards', async () => {
  const { clock, sent, service } = scene()
  service.reportStopping()
  await clock.advance(60_000)
  assert.deepEqual(sent, ['STOPPING=1'])
})

/** Prints each datagram with the process that the kernel names as its sender, and the time of its arrival. */
const RECEIVER = `
import json, socket, struct, sys, time
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
s.bind(sys.argv[1].replace('@', '\\0', 1))
print(json.dumps([0, '', time.monotonic_ns() // 1000]), flush=True)
while True:
    data, credentials, _, _ = s.recvmsg(4096, 64)
    print(json.dumps([struct.unpack('3i', credentials[0][2])[0], data.decode(), time.monotonic_ns() // 1000]), flush=True)
`
const skip = spawnSync('python3', ['--version']).status !== 0 && 'python3 is not installed'

for (const kind of ['file', 'abstract'])
  test(`systemd gets the messages in order from the main process, and RELOADING=1 carries the time of sending: ${kind} socket`, {
    skip,
  }, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'notify-'))
    const address = `${kind === 'abstract' ? '@' : ''}${folder}/socket`
    const receiver = spawn('python3', ['-c', RECEIVER, address], { stdio: ['ignore', 'pipe', 'inherit'] })
    t.after(() => rmSync(folder, { recursive: true }))
    t.after(() => receiver.kill())
    const heard: (readonly [pid: number, text: string, atUs: number])[] = []
    const lines = createInterface({ input: receiver.stdout })
    const [first] = await once(lines, 'line', { signal: AbortSignal.timeout(60_000) })
    lines.on('line', (line) => heard.push(JSON.parse(line)))
    const environment = { NOTIFY_SOCKET: address }
    const service = serviceState(environment, systemClock, new LogBook())
    assert.deepEqual(environment, {}, 'no child inherits the socket')
    service.reportReloading()
    service.reportReloaded()
    await until('both have arrived', 60_000, () => heard.length === 2)
    const [[pid, text, arrivedUs] = [0, '', 0], ready] = heard
    assert.deepEqual([pid, ready?.[0], ready?.[1]], [process.pid, process.pid, 'READY=1'])
    const sentUs = Number(/^RELOADING=1\nMONOTONIC_USEC=(\d+)$/.exec(text)?.[1])
    assert.ok(JSON.parse(String(first))[2] <= sentUs && sentUs <= arrivedUs, `${first} ${text} ${arrivedUs}`)
  })

test('if the socket in NOTIFY_SOCKET does not exist, a warning names it', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'notify-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const log = new LogBook()
  serviceState({ NOTIFY_SOCKET: `${folder}/gone` }, systemClock, log).reportReady()
  await until('it is logged', 60_000, () => log.lines.length > 0)
  assert.deepEqual(log.lines, [`warning: Cannot send READY=1 to systemd: ${folder}/gone: ENOENT`])
})
