import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cacheRoom } from './cache-room.ts'

const HOST = { '/proc/meminfo': 'MemFree: 100 kB\nActive(file): 600 kB\nInactive(file): 300 kB\n' }
const room = (files: Readonly<Record<string, string>>, hasReaders: boolean, ownBytes = 0): number =>
  cacheRoom((path) => files[path] ?? null, { hasReaders, ownBytes })

test('cache warming may fill 3/4 of the free memory plus page cache, but if sessions read from the standby, their active page cache is left out and the share is 1/2', () => {
  assert.equal(room(HOST, false), 750 * 1024)
  assert.equal(room(HOST, true), 200 * 1024)
  assert.equal(room(HOST, true, 200 * 1024), 300 * 1024)
})

test('the memory that cache warming may fill is bounded by the tightest limit of the control groups, in a container or in a systemd slice', () => {
  const group = (path: string, max: string) => ({
    [`/sys/fs/cgroup${path}/memory.max`]: max,
    [`/sys/fs/cgroup${path}/memory.current`]: '900\n',
    [`/sys/fs/cgroup${path}/memory.stat`]: 'inactive_file 100\nactive_file 200\n',
  })
  assert.equal(room({ ...HOST, '/proc/self/cgroup': '0::/\n', ...group('', '1000\n') }, false), 300)
  const slice = { ...HOST, '/proc/self/cgroup': '0::/a/b\n', ...group('/a', '1000\n'), ...group('/a/b', 'max\n') }
  assert.equal(room(slice, true), 100)
  const old = {
    '/proc/self/cgroup': '4:memory:/docker/x\n',
    '/sys/fs/cgroup/memory/memory.limit_in_bytes': '1000\n',
    '/sys/fs/cgroup/memory/memory.usage_in_bytes': '900\n',
    '/sys/fs/cgroup/memory/memory.stat': 'inactive_file 0\ntotal_inactive_file 100\ntotal_active_file 200\n',
  }
  assert.equal(room({ ...HOST, ...old }, false), 300)
})
