import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { closeSync, constants, mkdtempSync, openSync, readFileSync, readSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { Instant } from '../cluster/time.ts'
import type { Fence } from '../ports/fence.ts'
import type { Log } from '../ports/log.ts'
import { FenceLayers, noFence } from './layers.ts'
import { type Ioctl, linuxWatchdog, systemIoctl } from './linux-watchdog.ts'
import { Watchdog, type WatchdogSettings, watchdogTiming } from './watchdog.ts'
import { type OpenWatchdog, openTestingWatchdog } from './watchdog-device.ts'

const LEASE_END = 30_000 as Instant
const now = (): Instant => 0 as Instant

const SETTINGS: WatchdogSettings = {
  mode: 'automatic',
  device: '/dev/watchdog',
  safetyMargin: 5,
  driver: 'default',
  ttl: 30,
  loopWait: 10,
}

function recorded(): Log & { readonly lines: string[] } {
  const lines: string[] = []
  const at = (level: string) => (text: string) => void lines.push(`${level} ${text}`)
  return {
    lines,
    debug: at('DEBUG'),
    info: at('INFO'),
    warning: at('WARNING'),
    error: at('ERROR'),
    critical: at('CRITICAL'),
  }
}

/** Returns a fake watchdog device that records the calls made to it. */
function fakeDevice(changes: { timeout?: (wanted: number) => number; canBeDisabled?: boolean; busy?: boolean } = {}): {
  readonly open: OpenWatchdog
  readonly told: string[]
} {
  const told: string[] = []
  const open: OpenWatchdog = async (path) => {
    if (changes.busy) throw new Error(`EBUSY: resource busy, open '${path}'`)
    told.push(`open ${path}`)
    return {
      description: `Watchdog ${path}`,
      canBeDisabled: changes.canBeDisabled ?? true,
      setTimeout: async (seconds) => {
        told.push(`timeout ${seconds}`)
        return changes.timeout?.(seconds) ?? seconds
      },
      keepAlive: async () => void told.push('alive'),
      close: async () => void told.push('close'),
    }
  }
  return { open, told }
}

function setUp(
  changes: Partial<WatchdogSettings> = {},
  device = fakeDevice(),
): {
  readonly watchdog: Watchdog
  readonly told: string[]
  readonly log: ReturnType<typeof recorded>
  readonly change: (more: Partial<WatchdogSettings>) => void
} {
  let settings = { ...SETTINGS, ...changes }
  const log = recorded()
  const watchdog = new Watchdog({
    now,
    settings: () => settings,
    driver: () => device.open,
    log,
    isWritable: (path) => path === '/dev/watchdog',
  })
  return { watchdog, told: device.told, log, change: (more) => (settings = { ...settings, ...more }) }
}

function folder(t: TestContext): string {
  const path = mkdtempSync(join(tmpdir(), 'watchdog-'))
  t.after(() => rmSync(path, { recursive: true, force: true }))
  return path
}

test('the watchdog timeout is ttl minus safety_margin, or half of ttl if safety_margin is -1; a cycle may be late by that timeout minus loop_wait', () => {
  const cases: readonly (readonly [ttl: number, margin: number, loopWait: number, timeout: number, slack: number])[] = [
    [30, 5, 10, 25, 15],
    [30, -1, 10, 15, 5],
    [31, -1, 10, 15, 5],
    [20, 15, 10, 5, -5],
    [30, 0, 10, 30, 20],
  ]
  for (const [ttl, safetyMargin, loopWait, timeout, slack] of cases)
    assert.deepEqual(watchdogTiming({ ...SETTINGS, ttl, safetyMargin, loopWait }), { timeout, slack })
})

test('a watchdog is opened, told its timeout, fed at each renewal, and closed', async () => {
  const { watchdog, told, log } = setUp()
  assert.equal(await watchdog.activate(), true)
  assert.equal(watchdog.isRunning, true)
  await watchdog.keepAlive()
  await watchdog.disable()
  assert.equal(watchdog.isRunning, false)
  await watchdog.keepAlive()
  assert.deepEqual(told, ['open /dev/watchdog', 'timeout 25', 'alive', 'close'])
  assert.deepEqual(log.lines, [
    'INFO Watchdog /dev/watchdog activated: it resets the host after 25 s without a keepalive, so a cycle may be 15 s late',
  ])
})

test('an unusable watchdog is logged once and left closed, and its activation fails only if the mode is "required"', async () => {
  const cases: readonly (readonly [Partial<WatchdogSettings>, Parameters<typeof fakeDevice>[0], RegExp])[] = [
    [{ ttl: 20, safetyMargin: 15 }, {}, /its timeout of 5 seconds .* is less than loop_wait 10/],
    [{}, { busy: true }, /EBUSY/],
    [{}, { timeout: () => 60 }, /its timeout is 60 seconds and cannot be set to 25/],
    [{}, { timeout: () => 5 }, /its timeout of 5 seconds is less than loop_wait 10/],
  ]
  for (const mode of ['automatic', 'required'] as const) {
    for (const [settings, device, reason] of cases) {
      const { watchdog, log, told } = setUp({ ...settings, mode }, fakeDevice(device))
      assert.equal(await watchdog.activate(), mode === 'automatic', String(reason))
      assert.equal(watchdog.isRunning, false)
      await watchdog.activate()
      const [line, ...more] = log.lines
      assert.match(line ?? '', reason)
      assert.deepEqual(more, [], 'said once')
      assert.equal(line?.startsWith(mode === 'required' ? 'ERROR' : 'DEBUG'), true)
      const opened = told.filter((word) => word.startsWith('open')).length
      assert.equal(told.filter((word) => word === 'close').length, opened, 'nothing is left counting down')
    }
  }
})

test('if the mode is "off", no device is opened', async () => {
  const { watchdog, told } = setUp({ mode: 'off' })
  assert.equal(await watchdog.activate(), true)
  assert.equal(watchdog.isRunning, false)
  assert.deepEqual(told, [])
})

test('a change of ttl or of the device takes effect at the next keepalive, but a change of the mode to "off" closes the device at once', async () => {
  const { watchdog, told, change, log } = setUp()
  await watchdog.activate()
  change({ ttl: 40 })
  await watchdog.reconfigured()
  assert.deepEqual(told.splice(0), ['open /dev/watchdog', 'timeout 25'])
  await watchdog.keepAlive()
  assert.deepEqual(told.splice(0), ['alive', 'timeout 35'])
  assert.match(
    log.lines.at(-1) ?? '',
    /updated: it resets the host after 35 s without a keepalive, so a cycle may be 25 s late/,
  )
  change({ device: '/dev/watchdog1' })
  await watchdog.keepAlive()
  assert.deepEqual(told.splice(0), ['alive', 'close', 'open /dev/watchdog1', 'timeout 35'])
  change({ mode: 'off' })
  await watchdog.reconfigured()
  assert.deepEqual(told, ['close'])
  assert.equal(watchdog.isRunning, false)
})

test('if the DCS grants less than ttl, the watchdog fires before that shorter lease ends', async () => {
  const { watchdog, told, log } = setUp()
  await watchdog.activate(LEASE_END, 24_000)
  assert.deepEqual(told.splice(0), ['open /dev/watchdog', 'timeout 19'])
  // Another DCS server takes the session over, and grants less.
  await watchdog.keepAlive(LEASE_END, 20_500)
  await watchdog.keepAlive(LEASE_END, 20_500)
  assert.deepEqual(told.splice(0), ['alive', 'timeout 15', 'alive'])
  await watchdog.disable()
  const required = setUp({ mode: 'required' })
  assert.equal(await required.watchdog.activate(LEASE_END, 14_000), false)
  assert.match(
    required.log.lines[0] ?? '',
    /its timeout of 9 seconds \(ttl 30, of which the DCS grants 14, safety_margin 5\) is less than loop_wait 10/,
  )
  assert.equal(log.lines.length, 2)
})

test('a keepalive never follows the magic close, whatever the order in which both are requested', async () => {
  const { watchdog, told } = setUp()
  await watchdog.activate()
  await Promise.all([watchdog.keepAlive(), watchdog.disable(), watchdog.keepAlive()])
  assert.deepEqual(told.slice(-2), ['alive', 'close'])
})

test('closing a device that cannot be switched off warns that the host will reset', async () => {
  const { watchdog, log } = setUp({}, fakeDevice({ canBeDisabled: false }))
  await watchdog.activate()
  await watchdog.disable()
  assert.equal(log.lines.filter((line) => line.startsWith('WARNING')).length, 1)
})

test('a watchdog that is not required is always reported as healthy; a required one needs a timeout of at least loop_wait and a writable device', () => {
  const healthy = (changes: Partial<WatchdogSettings>): boolean => setUp(changes).watchdog.isHealthy
  assert.equal(healthy({ device: '/nowhere' }), true)
  assert.equal(healthy({ mode: 'required' }), true)
  assert.equal(healthy({ mode: 'required', device: '/nowhere' }), false)
  assert.equal(healthy({ mode: 'required', safetyMargin: 25 }), false)
  assert.equal(healthy({ mode: 'off', device: '/nowhere' }), true)
})

test('on a platform without watchdogs, the mode "required" is never healthy, and the mode "automatic" runs without a watchdog', async () => {
  const log = recorded()
  const on = (mode: WatchdogSettings['mode']): Watchdog =>
    new Watchdog({ now, settings: () => ({ ...SETTINGS, mode }), driver: () => null, log, isWritable: () => true })
  assert.equal(on('required').isSupported, false)
  assert.equal(on('required').isHealthy, false)
  assert.equal(await on('required').activate(), false)
  assert.equal(await on('automatic').activate(), true)
})

test('the testing driver writes timeouts, keepalives and the magic close to a FIFO, and fails to open a FIFO that has no reader', async (t) => {
  const fifo = join(folder(t), 'fifo')
  execFileSync('mkfifo', [fifo])
  await assert.rejects(openTestingWatchdog(fifo), /ENXIO/)
  const reader = openSync(fifo, constants.O_RDONLY | constants.O_NONBLOCK)
  t.after(() => closeSync(reader))
  const device = await openTestingWatchdog(fifo)
  assert.equal(await device.setTimeout(15), 15)
  await device.keepAlive()
  await device.keepAlive()
  await device.close()
  const read = Buffer.alloc(100)
  assert.equal(read.toString('latin1', 0, readSync(reader, read)), 'Ctimeout=15\n11V')
})

test('a Linux device is asked for its capabilities, given its timeout and fed with ioctl calls', async (t) => {
  const path = join(folder(t), 'device')
  writeFileSync(path, '')
  const calls: string[] = []
  const ioctl: Ioctl = (_descriptor, request, argument) => {
    calls.push(request.toString(16))
    if (request === 0x80285700) {
      argument.writeUInt32LE(0x8180, 0)
      argument.write('Software Watchdog\0', 8, 'latin1')
    }
    if (request === 0xc0045706) argument.writeInt32LE(argument.readInt32LE(0) - 1)
    if (request === 0x80045707) argument.writeInt32LE(24)
  }
  const device = await linuxWatchdog(ioctl)(path)
  assert.equal(device.description, `Linux watchdog ${path} (Software Watchdog)`)
  assert.equal(device.canBeDisabled, true)
  assert.equal(await device.setTimeout(25), 24)
  await device.keepAlive()
  await device.close()
  assert.deepEqual(calls, ['80285700', 'c0045706', '80045707', '80045705'])
  assert.equal(readFileSync(path, 'latin1'), 'V')
})

test('a Linux device that refuses a call is closed again with the magic close', async (t) => {
  const path = join(folder(t), 'device')
  writeFileSync(path, '')
  const refuses: Ioctl = () => {
    throw new Error('ioctl 0x80285700: ENOTTY')
  }
  await assert.rejects(linuxWatchdog(refuses)(path), /ENOTTY/)
  assert.equal(readFileSync(path, 'latin1'), 'V')
})

test('if ioctl is unavailable and sysfs does not show the timeout of the device, the activation fails and the device is closed', async (t) => {
  const path = join(folder(t), 'device')
  writeFileSync(path, '')
  const log = recorded()
  const watchdog = new Watchdog({
    now,
    settings: () => ({ ...SETTINGS, mode: 'required', device: path }),
    driver: () => linuxWatchdog(null),
    log,
  })
  assert.equal(await watchdog.activate(), false)
  assert.match(log.lines[0] ?? '', /without koffi the timeout is neither settable nor shown/)
  assert.equal(readFileSync(path, 'latin1'), 'V')
})

test('ioctl reaches the kernel, which fills the buffer, and its errors have names such as ENOTTY', async (t) => {
  const ioctl = await systemIoctl()
  if (!ioctl) return t.skip(`koffi is not installed for ${process.platform} ${process.arch}`)
  const fifo = join(folder(t), 'fifo')
  execFileSync('mkfifo', [fifo])
  const both = openSync(fifo, constants.O_RDWR | constants.O_NONBLOCK)
  t.after(() => closeSync(both))
  writeFileSync(both, 'hello')
  const FIONREAD = 0x541b
  const unread = Buffer.alloc(4)
  ioctl(both, FIONREAD, unread)
  assert.equal(unread.readInt32LE(0), 5)
  assert.throws(() => ioctl(both, 0xc0045706, Buffer.alloc(4)), /ENOTTY/)
})

/** Returns the watchdog of an agent that has just started, on a host where the previous agent may have left the device armed. */
function restarted(changes: Partial<WatchdogSettings>, isLeftArmed: () => Promise<boolean>, device = fakeDevice()) {
  const log = recorded()
  const settings = () => ({ ...SETTINGS, ...changes })
  return { watchdog: new Watchdog({ now, settings, driver: () => device.open, log, isLeftArmed }), log, ...device }
}

test('a watchdog that a killed agent left armed is disarmed once by the next agent, if that agent is not the leader', async () => {
  const { watchdog, told } = restarted({}, async () => true)
  await watchdog.disable()
  await watchdog.disable()
  assert.deepEqual(told, ['open /dev/watchdog', 'close'])
  assert.equal(watchdog.isRunning, false)
})

test('a device is not opened to disarm it if no earlier agent left it armed, or the mode is off', async () => {
  for (const { watchdog, told } of [restarted({}, async () => false), restarted({ mode: 'off' }, async () => true)]) {
    await watchdog.disable()
    assert.deepEqual(told, [])
  }
  const { watchdog, told } = restarted({}, async () => true)
  await watchdog.activate()
  await watchdog.disable()
  await watchdog.disable()
  assert.deepEqual(told, ['open /dev/watchdog', 'timeout 25', 'close'])
})

test('if a device that was left armed cannot be disarmed because another program has it open, the log says so', async () => {
  const { watchdog, log } = restarted({}, async () => true, fakeDevice({ busy: true }))
  await watchdog.disable()
  assert.match(log.lines.join(), /^WARNING .*is armed, and this agent cannot disarm it: EBUSY/)
})

function fakeGuard(): { readonly guard: Fence; readonly told: string[] } {
  const told: string[] = []
  let running = false
  return {
    told,
    guard: {
      get isRunning() {
        return running
      },
      isHealthy: true,
      activate: async () => {
        told.push('activate')
        running = true
        return true
      },
      keepAlive: async () => void told.push('alive'),
      disable: async () => {
        told.push('disable')
        running = false
      },
    },
  }
}

test('the lease guard is armed in addition to a watchdog, is restarted when it dies, and stays armed when the watchdog becomes unusable', async () => {
  const { guard, told } = fakeGuard()
  const { watchdog, change } = setUp()
  const fence = new FenceLayers(watchdog, guard)
  await fence.activate(LEASE_END, 30_000)
  await fence.keepAlive(LEASE_END, 30_000)
  assert.deepEqual(told.splice(0), ['activate', 'alive'])
  await guard.disable()
  await fence.keepAlive(LEASE_END, 30_000)
  assert.deepEqual(told.splice(0), ['disable', 'activate'])
  change({ ttl: 10, safetyMargin: 5 })
  await fence.keepAlive(LEASE_END, 30_000)
  assert.equal(watchdog.isRunning, false, 'its timeout is too short now')
  assert.deepEqual(told.splice(0), ['alive'])
  await fence.disable()
  await fence.keepAlive(LEASE_END, 30_000)
  assert.equal(fence.isRunning, false)
})

test('the watchdog stays armed as long as the agent can neither find the guarded server nor kill it', async () => {
  const { watchdog } = setUp()
  let isKilled = false
  const fence = new FenceLayers(watchdog, { ...noFence, endLostServer: async () => isKilled })
  await fence.activate(LEASE_END, 30_000)
  await fence.disable()
  assert.equal(watchdog.isRunning, true)
  isKilled = true
  await fence.disable()
  assert.equal(watchdog.isRunning, false)
})

test('the lease guard does not take the place of a watchdog that is required', async () => {
  const { guard, told } = fakeGuard()
  const { watchdog, change } = setUp({ mode: 'required' })
  const fence = new FenceLayers(watchdog, guard)
  assert.equal(await fence.activate(LEASE_END, 30_000), true)
  change({ ttl: 10, safetyMargin: 5 })
  await fence.keepAlive(LEASE_END, 30_000)
  assert.deepEqual(told, ['activate', 'alive'], 'the guard stays armed until the demotion')
  assert.equal(fence.isRunning, false, 'so the next cycle tries, and gives up')
  assert.equal(await fence.activate(LEASE_END, 30_000), false)
})

test('a watchdog that a reload makes required is activated although the lease guard runs', async () => {
  const { watchdog, change } = setUp({ mode: 'off' })
  const fence = new FenceLayers(watchdog, fakeGuard().guard)
  await fence.activate(LEASE_END, 30_000)
  change({ mode: 'required' })
  assert.equal(fence.isRunning, false, 'so the next cycle activates it')
  await fence.activate(LEASE_END, 30_000)
  assert.equal(watchdog.isRunning, true)
})

test('after a slow DCS answer the watchdog fires before the lease ends, and the next renewal restores its timeout', async () => {
  const { watchdog, told } = setUp()
  await watchdog.activate(22_400 as Instant, 30_000)
  assert.deepEqual(told.splice(0), ['open /dev/watchdog', 'timeout 25', 'timeout 22'])
  await watchdog.keepAlive(20_900 as Instant, 30_000)
  assert.deepEqual(told.splice(0), ['alive', 'timeout 20'])
  await watchdog.keepAlive(LEASE_END, 30_000)
  await watchdog.keepAlive(LEASE_END, 30_000)
  assert.deepEqual(told, ['alive', 'timeout 25', 'alive'])
})

test('the fence reports that it will fire at the earlier of the deadlines of the watchdog and the lease guard, using the timeout that the watchdog device has confirmed', async () => {
  let time = 0 as Instant
  const { open } = fakeDevice({ timeout: () => 16 })
  const device = new Watchdog({ settings: () => SETTINGS, driver: () => open, log: recorded(), now: () => time })
  const fence = new FenceLayers(device, { ...noFence, firesAt: 29_000 as Instant })
  await fence.activate(LEASE_END, 30_000)
  assert.equal(fence.firesAt, 16_000)
  time = 2000 as Instant
  await fence.keepAlive(LEASE_END, 30_000)
  assert.equal(fence.firesAt, 18_000)
  await device.disable()
  assert.equal(fence.firesAt, 29_000)
})
