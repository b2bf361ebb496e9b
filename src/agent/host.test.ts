import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../cluster/time.ts'
import { HostMeter } from './host.ts'

const FILES: Record<string, string> = {
  '/proc/stat': 'cpu  100 0 100 700 100 0 0 0 0 0\ncpu0 1 2\ncpu1 1 2\nintr 5\n',
  '/proc/loadavg': '1.50 2.00 3.00 1/500 1234\n',
  '/proc/meminfo': 'MemTotal:       16000000 kB\nMemFree:  1 kB\nMemAvailable:    4000000 kB\n',
  '/proc/pressure/cpu': 'some avg10=3.00 avg60=0 avg300=0 total=5\n',
  '/proc/pressure/io': 'some avg10=41.50 avg60=0 avg300=0 total=5\nfull avg10=9.00 avg60=0\n',
  '/proc/pressure/memory': 'some avg10=0.00 avg60=0 avg300=0 total=5\n',
}

test('the shares of CPU time for work, I/O wait and steal are measured since the previous sample, and are unknown if there is no recent sample', () => {
  const files = { ...FILES }
  const host = new HostMeter((path) => files[path] ?? null)
  const first = host.sample(0 as Instant)
  assert.deepEqual([first.processors, first.busy, first.load], [2, null, [1.5, 2, 3]])
  assert.deepEqual(first.memory, { totalBytes: 16_384_000_000, freeBytes: 4_096_000_000 })
  assert.deepEqual(first.stalled, { cpu: 0.03, disk: 0.415, memory: 0 })
  files['/proc/stat'] = 'cpu  120 0 110 740 120 0 0 10 0 0\ncpu0 1 2\ncpu1 1 2\n'
  assert.deepEqual(host.sample(2_000 as Instant).busy, { work: 0.3, disk: 0.2, stolen: 0.1 })
  assert.equal(host.sample(60_000 as Instant).busy, null)
})

test('in a container with a memory limit, the total and the free memory are those of its control group', () => {
  const files: Record<string, string> = {
    ...FILES,
    '/sys/fs/cgroup/memory.max': '1000\n',
    '/sys/fs/cgroup/memory.current': '900\n',
    '/sys/fs/cgroup/memory.stat': 'anon 5\ninactive_file 300\n',
  }
  assert.deepEqual(new HostMeter((path) => files[path] ?? null).sample(0 as Instant).memory, {
    totalBytes: 1000,
    freeBytes: 400,
  })
  files['/sys/fs/cgroup/memory.max'] = 'max\n'
  assert.equal(new HostMeter((path) => files[path] ?? null).sample(0 as Instant).memory?.totalBytes, 16_384_000_000)
})

test("the total memory is the smallest limit among the agent's control group and its parents, in cgroup v1 and v2", () => {
  const memoryWith = (files: Readonly<Record<string, string>>) =>
    new HostMeter((path) => ({ ...FILES, ...files })[path] ?? null).sample(0 as Instant).memory
  const second = {
    '/proc/self/cgroup': '0::/db.slice/matriarch.service\n',
    '/sys/fs/cgroup/memory.max': '9000\n',
    '/sys/fs/cgroup/db.slice/memory.max': '1000\n',
    '/sys/fs/cgroup/db.slice/memory.current': '900\n',
    '/sys/fs/cgroup/db.slice/matriarch.service/memory.max': 'max\n',
  }
  const first = {
    '/proc/self/cgroup': '5:cpu:/other\n4:hugetlb,memory:/db/agent\n0::/\n',
    '/sys/fs/cgroup/memory/db/memory.limit_in_bytes': '1000\n',
    '/sys/fs/cgroup/memory/db/memory.usage_in_bytes': '900\n',
    '/sys/fs/cgroup/memory/db/agent/memory.limit_in_bytes': '9223372036854771712\n',
  }
  for (const files of [second, first]) assert.deepEqual(memoryWith(files), { totalBytes: 1000, freeBytes: 100 })
})

test('unreadable kernel files give empty figures and no error', () => {
  const { busy, memory, stalled } = new HostMeter(() => null).sample(0 as Instant)
  assert.deepEqual([busy, memory, stalled], [null, null, null])
})
