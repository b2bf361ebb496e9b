import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { ManualClock, settle } from '../api/testing/clocks.ts'
import { type Activity, UNMEASURED } from '../ports/activity.ts'
import { ActivityWatch } from './activity.ts'
import { type DeviceLocation, findDeviceLocation } from './devices.ts'

const DISK: DeviceLocation = { number: '259:1', fileSystem: 'ext4', source: 'nvme0n1p1' }

/** A fake kernel whose counters grow steadily with the clock. */
function world() {
  const clock = new ManualClock()
  const kernel = {
    startTicks: 7,
    reads: 0,
    lookups: 0,
    refuses: (_path: string): string | null => null,
    locationOf: async (_path: string): Promise<DeviceLocation> => DISK,
  }
  const read = (path: string): string => {
    kernel.reads += 1
    const ms = clock.now()
    const text = {
      '/proc/stat': 'cpu0 1\n',
      '/proc/loadavg': '1 2 3 4',
      '/proc/meminfo': '',
      '/proc/diskstats': ` 259       1 nvme0n1p1 ${ms} 0 ${16 * ms} ${ms} ${ms} 0 ${2 * ms} ${5 * ms} 3 ${ms / 5} 0\n`,
      '/proc/N/stat': `5 (a) b) R 1 0 0 0 0 0 0 0 0 0 ${ms / 20} ${ms / 50} 0 0 0 0 0 0 ${kernel.startTicks} 0`,
      '/proc/N/status': 'RssAnon:\t    2048 kB\nRssShmem:\t 9999 kB\n',
      '/proc/N/io': `rchar: ${ms * 99}\nread_bytes: ${ms * 8}\nwrite_bytes: ${ms * 3}\ncancelled_write_bytes: 0\n`,
    }[path.replace(/\d+/, 'N')]
    const code = kernel.refuses(path) ?? (text === undefined ? 'ENOENT' : null)
    if (code !== null) throw new Error(`${code}: ${path}`)
    return text ?? ''
  }
  const background = [5, 6].map((pid) => ({ pid, type: 'io worker', ...UNMEASURED }))
  const watch = new ActivityWatch({
    clock,
    read,
    dataDir: () => '/data',
    postmasterPid: () => null,
    sessions: async () => ({ connections: 0, connectionsMax: 9, active: 0, sessions: [], background }),
    locationOf: (path) => {
      kernel.lookups += 1
      return kernel.locationOf(path)
    },
  })
  const ask = async (): Promise<Activity> => {
    const asked = watch.get()
    await settle()
    for (let step = 0; step < 8; step += 1) await clock.advance(250)
    return asked
  }
  return { clock, kernel, watch, ask }
}

const USE = { cpu: 0.7, memoryBytes: 2 ** 21, readBytesPerSecond: 8000, writtenBytesPerSecond: 3000 }
const RATES = {
  readBytesPerSecond: 8_192_000,
  writtenBytesPerSecond: 1_024_000,
  requestsPerSecond: 2000,
  waitMs: 3,
  utilization: 0.2,
  inFlight: 3,
}

test('the first request for the activity report already gets CPU and I/O rates, and so does each later request', async () => {
  const { ask, clock } = world()
  for (const pauseMs of [0, 0, 60_000]) {
    await clock.advance(pauseMs)
    const { sessions, devices, unreadable } = await ask()
    assert.deepEqual(sessions?.background[0], { pid: 5, type: 'io worker', ...USE })
    assert.deepEqual(devices[1], { of: 'wal', name: 'nvme0n1p1', rates: RATES, reason: null })
    assert.deepEqual(unreadable, [])
  }
})

test('kernel counters are read only when the report is requested, and simultaneous requests share one sample', async () => {
  const { ask, clock, kernel, watch } = world()
  await clock.advance(60_000)
  assert.equal(kernel.reads + kernel.lookups, 0)
  const [one, other] = await Promise.all([watch.get(), ask()])
  assert.equal(one, other)
  const { reads, lookups } = kernel
  await clock.advance(60_000)
  assert.deepEqual([kernel.reads, kernel.lookups], [reads, lookups])
})

test('the CPU and I/O rates of a new process that reuses a PID are not computed from the counters of the old process', async () => {
  const { ask, kernel } = world()
  await ask()
  kernel.startTicks += 1
  assert.equal((await ask()).sessions?.background[0]?.cpu, null)
})

test('an unreadable file in /proc is reported with its error, unless it belongs to a backend that has ended', async () => {
  const { ask, kernel } = world()
  kernel.refuses = (path) => (path.startsWith('/proc/6/') ? 'ENOENT' : null)
  assert.deepEqual((await ask()).unreadable, [])
  kernel.refuses = (path) => (path === '/proc/5/io' ? 'EACCES' : null)
  const some = await ask()
  assert.deepEqual(some.unreadable, ['EACCES: /proc/5/io'])
  assert.deepEqual([some.sessions?.background[0]?.cpu, some.sessions?.background[0]?.readBytesPerSecond], [0.7, null])
  kernel.refuses = () => 'ENOENT'
  const none = await ask()
  assert.deepEqual(
    none.unreadable,
    ['stat', 'loadavg', 'meminfo', '5/stat', '5/status', '5/io'].map((file) => `ENOENT: /proc/${file}`),
  )
  assert.deepEqual([none.devices[0]?.reason, none.host.load], ['ENOENT: /proc/diskstats', []])
})

test('the report says why a directory has no block device, and the device of Btrfs is found by the source of its mount', async () => {
  const { ask, kernel } = world()
  const shown = async (): Promise<unknown> => (await ask()).devices.map(({ name, reason }) => name ?? reason)
  kernel.locationOf = async (path) =>
    path === '/data' ? { ...DISK, number: '0:40' } : { number: '0:41', fileSystem: 'nfs4', source: null }
  assert.deepEqual(await shown(), ['nvme0n1p1', 'its file system (nfs4) has no block device'])
  kernel.locationOf = (path) => Promise.reject(new Error(`ENOENT: ${path}`))
  assert.deepEqual(await shown(), ['ENOENT: /data', 'ENOENT: /data/pg_wal'])
})

test('if looking up the device of a directory hangs, requests are still answered without a second lookup, and a device that was found earlier keeps its I/O rates', async () => {
  for (const wasKnown of [false, true]) {
    const { ask, kernel } = world()
    if (wasKnown) await ask()
    kernel.lookups = 0
    kernel.locationOf = () => new Promise(() => {})
    await ask()
    const { rates, reason } = (await ask()).devices[0] ?? {}
    assert.deepEqual([rates, reason], wasKnown ? [RATES, null] : [null, 'its file system does not answer'])
    assert.equal(kernel.lookups, 1)
  }
})

test("if pg_wal is a symbolic link, its file system and device are those of the mount that holds the link's target", async (t) => {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'matriarch-place-')))
  t.after(() => rmSync(folder, { recursive: true }))
  mkdirSync(join(folder, 'wal disk'))
  symlinkSync('wal disk', join(folder, 'pg_wal'))
  const mounts = [
    '1 0 8:1 / / rw shared:1 - ext4 /dev/absent1 rw',
    `2 1 0:5 / ${folder}/wal\\040disk rw - tmpfs tmpfs rw`,
    `3 2 0:6 / ${folder}/wal\\040disk rw - btrfs /dev/absent2 rw`,
    `4 1 0:7 / ${folder}/wal rw - nfs4 host:/ rw`,
  ].join('\n')
  const { fileSystem, source } = await findDeviceLocation(join(folder, 'pg_wal'), () => mounts)
  assert.deepEqual([fileSystem, source], ['btrfs', 'absent2'])
})
