import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { FakeKubernetes } from '../../../test/support/fake-kubernetes.ts'
import { budget, LogBook, systemClock, systemRandom } from '../../../test/support/real.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import type { Store } from '../tree/store.ts'
import { createKubernetes, parseKubernetesOptions } from './index.ts'

const TIMING = { ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: 2000 }

test('members of different Citus groups each get the lock of their own group, and a client that names no group reads all groups', async () => {
  const server = new FakeKubernetes()
  await server.start()
  const folder = mkdtempSync(join(tmpdir(), 'kubernetes-groups-'))
  const opened: Store[] = []
  const open = async (name: string, group: number | null): Promise<Store> => {
    const labels = { application: 'patroni', 'cluster-name': 'shop', 'citus-group': String(group) }
    const pod = { metadata: { labels, annotations: {} }, status: { podIP: '10.0.0.1' } }
    if (group !== null) server.patch(`/api/v1/namespaces/default/pods/${name}`, pod)
    const parsed = parseKubernetesOptions({ labels: { application: 'patroni' } })
    assert.ok(parsed.kind === 'options')
    const mode = group === null ? 'client' : 'member'
    const identity = { name, scope: 'shop', group, prefix: '/service/shop/', mode, timing: TIMING } as const
    const deps = { clock: systemClock, random: systemRandom, log: new LogBook(), userAgent: 'test' }
    const store = createKubernetes(parsed.options, identity, deps, { KUBECONFIG: server.kubeconfig(folder) })
    opened.push(store)
    assert.deepEqual(await store.start(budget(5000).signal), { kind: 'ready' })
    return store
  }
  try {
    for (const [name, group] of [
      ['c1', 0],
      ['w1', 12],
    ] as const) {
      const member = await open(name, group)
      assert.equal((await member.acquire(budget(5000))).kind, 'done')
      assert.equal((await member.touchMember({ state: 'running' }, budget(5000))).kind, 'done')
    }
    const read = await (await open('ctl', null)).loadGroups(budget(5000))
    assert.ok(read.kind === 'done')
    const found = [...read.value].map(([group, view]) => `${group} ${lockOwner(view)} ${view.members[0]?.name}`)
    assert.deepEqual(found.toSorted(), ['0 c1 c1', '12 w1 w1'])
  } finally {
    await Promise.all(opened.map((store) => store.close()))
    server.close()
    rmSync(folder, { recursive: true, force: true })
  }
})
