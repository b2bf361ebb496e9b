import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { storeContract } from '../../../test/support/dcs-contract.ts'
import { apiServerBinary, Kubernetes, NAMESPACE } from '../../../test/support/kubernetes.ts'
import { budget, LogBook, systemClock, systemRandom, until } from '../../../test/support/real.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Store } from '../tree/store.ts'
import { createKubernetes, parseKubernetesOptions } from './index.ts'

const TTL_MS = 3000
const TIMING = { ttlMs: TTL_MS, loopWaitMs: 600, retryTimeoutMs: 3000 }
const binary = apiServerBinary()
const skip = binary === null ? 'there is no API server: node scripts/kubernetes.mjs installs it or says why' : false

describe('kubernetes', { skip }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'kubernetes-test-'))
  let server: Kubernetes
  const log = new LogBook()
  const pods = new Set<string>()
  before(async () => {
    server = await Kubernetes.create({ binary: binary ?? '', etcd: process.env['ETCD'] ?? 'etcd', folder })
    await server.start()
  })
  after(async () => {
    await server.close()
    rmSync(folder, { recursive: true, force: true })
  })

  const member = async (
    name: string,
    scope: string,
    user?: string | JsonObject,
    clock = systemClock,
    section: JsonObject = {},
  ): Promise<Store> => {
    const parsed = parseKubernetesOptions({ labels: { application: 'patroni' }, ...section })
    assert.ok(parsed.kind === 'options')
    const identity = { name, scope, group: null, prefix: '', mode: 'member', timing: TIMING } as const
    const deps = { clock, random: systemRandom, log, userAgent: 'test' }
    const store = createKubernetes(parsed.options, identity, deps, { KUBECONFIG: await server.kubeconfig(user) })
    assert.deepEqual(await store.start(budget(10_000).signal), { kind: 'ready' })
    return store
  }
  const podOf = (scope: string) => ({ application: 'patroni', 'cluster-name': scope })

  test('the Role in examples/kubernetes/cluster.yaml has all the rights that a member needs', async () => {
    const file = parseAllDocuments(readFileSync('examples/kubernetes/cluster.yaml', 'utf8'))
    const role = file.map((document) => document.toJS() as JsonObject).find(({ kind }) => kind === 'Role')
    const rights = '/apis/rbac.authorization.k8s.io/v1/namespaces/default'
    await server.call('POST', `${rights}/roles`, role)
    await server.call('POST', `${rights}/rolebindings`, {
      metadata: { name: 'demo' },
      roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', name: 'demo' },
      subjects: [{ kind: 'User', name: 'agent' }],
    })
    await server.createPod('rights-0', podOf('rights'))
    const store = await member('rights-0', 'rights', 'agent')
    try {
      for (const work of [
        () => store.writeInitialize('', { createOnly: true }, budget(3000)),
        () => store.acquire(budget(3000)),
        () => store.touchMember({ state: 'running', role: 'primary' }, budget(3000)),
        () => store.writeSync({ leader: 'a', voters: [], quorum: 0 }, null, budget(3000)),
        () => store.release(budget(3000)),
      ]) {
        const outcome = await work()
        assert.equal(outcome.kind, 'done', JSON.stringify(outcome))
      }
      assert.equal((await store.deleteCluster(budget(3000))).kind, 'refused', 'that is for people')
    } finally {
      await store.close()
    }
  })

  for (const useEndpoints of [false, true])
    test(`after a member has revoked the lock of a lost leader and taken over, clients are routed only to that member, by ${useEndpoints ? 'Endpoints' : 'labels'}`, async () => {
      const scope = useEndpoints ? 'led-endpoints' : 'led-labels'
      const [lost, next] = [`${scope}-0`, `${scope}-1`]
      for (const name of [lost, next]) await server.createPod(name, podOf(scope))
      const section = (ip: string): JsonObject => (useEndpoints ? { use_endpoints: true, pod_ip: ip } : {})
      const a = await member(lost, scope, undefined, systemClock, section('192.0.2.1'))
      const b = await member(next, scope, undefined, systemClock, section('192.0.2.2'))
      const read = async (path: string): Promise<string> =>
        JSON.stringify(await server.call('GET', `/api/v1/namespaces/default/${path}`))
      const primaries = (): Promise<string> => read(`pods?labelSelector=cluster-name%3D${scope},role%3Dprimary`)
      const primary = { state: 'running', role: 'primary' }
      try {
        await a.acquire(budget(3000))
        await a.touchMember(primary, budget(3000))
        const armed = await a.rewriteLock(null, budget(3000))
        assert.ok(armed.kind === 'done' && (await primaries()).includes(lost))
        await a.close()
        await until('the other member has read that', 20_000, async () => {
          const view = await b.load(budget(3000))
          return view.kind === 'done' && view.value.members.length > 0
        })
        await b.revokeLock(lost, armed.value, budget(3000))
        assert.equal((await b.acquire(budget(3000))).kind, 'done')
        if (useEndpoints) assert.deepEqual((await read(`endpoints/${scope}`)).match(/192[\d.]+/g), ['192.0.2.2'])
        await b.touchMember(primary, budget(3000))
        await until('the lost pod has no role', 20_000, async () => !(await primaries()).includes(lost))
        assert.ok((await primaries()).includes(next))
      } finally {
        await Promise.all([a.close(), b.close()])
      }
    })

  test("after the leader's pod was deleted by force, a new pod of the same name gets the lock only when the old pod's lock has expired", async () => {
    await server.createPod('same-0', podOf('same'))
    const old = await member('same-0', 'same')
    const lease = await old.acquire(budget(3000))
    assert.ok(lease.kind === 'done')
    await server.deletePod('same-0')
    await server.createPod('same-0', podOf('same'))
    const next = await member('same-0', 'same')
    try {
      let outcome = await next.acquire(budget(3000))
      assert.equal(outcome.kind, 'refused')
      while (outcome.kind !== 'done') {
        await systemClock.sleep(50, budget(1000).signal)
        outcome = await next.acquire(budget(3000))
        assert.notEqual(outcome.kind, 'unknown')
      }
      assert.ok(outcome.value.sentAt - lease.value.sentAt >= TTL_MS)
      const view = await old.load(budget(3000))
      assert.ok(view.kind === 'done')
      assert.equal((await old.renew(view.value, budget(3000))).kind, 'refused')
    } finally {
      await Promise.all([old.close(), next.close()])
    }
  })

  test('the lock does not expire early if the wall clocks of the members are a day apart or are changed', async () => {
    for (const name of ['clock-0', 'clock-1']) await server.createPod(name, podOf('clock'))
    let aheadMs = 86_400_000
    const ahead = { ...systemClock, wallMs: () => systemClock.wallMs() + aheadMs }
    const behind = { ...systemClock, wallMs: () => systemClock.wallMs() - aheadMs }
    const a = await member('clock-0', 'clock', undefined, behind)
    const b = await member('clock-1', 'clock', undefined, ahead)
    try {
      let lease = await a.acquire(budget(3000))
      let next = await b.acquire(budget(3000))
      for (let renewals = 0; next.kind !== 'done'; renewals += 1) {
        aheadMs = -aheadMs
        const view = await a.load(budget(3000))
        if (renewals < 10 && view.kind === 'done') {
          const renewed = await a.renew(view.value, budget(3000))
          if (renewed.kind === 'done') lease = renewed
        }
        await systemClock.sleep(TTL_MS / 10, budget(TTL_MS).signal)
        next = await b.acquire(budget(3000))
      }
      assert.ok(lease.kind === 'done')
      const afterMs = next.value.sentAt - lease.value.sentAt
      assert.ok(afterMs >= TTL_MS, `taken ${Math.round(afterMs)} ms after the last renewal`)
    } finally {
      await Promise.all([a.close(), b.close()])
    }
  })

  test('members resume their work after an outage of the API server, during which their token was replaced', async () => {
    for (const name of ['away-0', 'away-1']) await server.createPod(name, podOf('away'))
    const account = await Account.create(server)
    const file = join(folder, 'token')
    const first = await account.token('first')
    writeFileSync(file, first)
    const [a, b] = [await member('away-0', 'away', { tokenFile: file }), await member('away-1', 'away')]
    try {
      assert.equal((await a.writeConfig({ ttl: 30 }, null, budget(3000))).kind, 'done')
      writeFileSync(file, await account.token('second'))
      await account.revoke('first')
      await server.stop()
      assert.equal((await a.writeConfig({ ttl: 31 }, null, budget(500))).kind, 'unknown')
      await server.start()
      assert.equal(await account.isAccepted(first), false)
      // The retries imitate an agent's next cycles. They end within 30 s, so the routine rereading of the token file after a minute cannot make the
      // test pass.
      const retries = budget(30_000)
      let written = await a.writeConfig({ ttl: 32 }, null, retries)
      while (written.kind === 'unknown' && !retries.signal.aborted) {
        await systemClock.sleep(200, retries.signal)
        written = await a.writeConfig({ ttl: 32 }, null, retries)
      }
      assert.equal(written.kind, 'done', JSON.stringify(written))
      const limit = budget(10_000)
      const ttl = async () => {
        const view = await b.load(limit)
        return view.kind === 'done' ? view.value.config?.document['ttl'] : null
      }
      while ((await ttl()) !== 32) await systemClock.sleep(20, limit.signal)
    } finally {
      await Promise.all([a.close(), b.close()])
    }
  })

  for (const useEndpoints of [false, true]) {
    /** Each cluster gets its own namespace, because pod names are unique in a namespace and two clusters may have members of the same name. */
    const open = async (tree: string, member: string, ttlMs: number): Promise<Store> => {
      const scope = tree.toLowerCase()
      const namespace = `${useEndpoints ? 'e' : 'c'}-${scope}`.slice(0, 60).replace(/-$/, '')
      await server.ask('POST', '/api/v1/namespaces', { metadata: { name: namespace } })
      const labels = { application: 'patroni', 'cluster-name': scope.slice(0, 60).replace(/-$/, '') }
      // If the pod exists already, the test is restarting an agent, which keeps its pod.
      if (!pods.has(`${namespace}/${member}`)) await server.createPod(member, labels, { namespace })
      pods.add(`${namespace}/${member}`)
      const parsed = parseKubernetesOptions({
        labels: { application: 'patroni' },
        namespace,
        use_endpoints: useEndpoints,
      })
      assert.ok(parsed.kind === 'options')
      const identity = {
        name: member,
        scope: labels['cluster-name'],
        group: null,
        prefix: `/service/${tree}/`,
        mode: 'member',
        timing: { ...TIMING, ttlMs },
      } as const
      const deps = { clock: systemClock, random: systemRandom, log, userAgent: 'test' }
      const store = createKubernetes(parsed.options, identity, deps, { KUBECONFIG: await server.kubeconfig() })
      assert.deepEqual(await store.start(budget(10_000).signal), { kind: 'ready' })
      return store
    }
    storeContract(useEndpoints ? 'endpoints' : 'configmaps', async () => ({
      clock: systemClock,
      ttlMs: TTL_MS,
      pass: (ms) => systemClock.sleep(ms, budget(ms + 1000).signal),
      open,
      exceptions: {
        '1.7 a member key expires with its member': 'members are pods, and those stay until they are deleted',
      },
    }))
  }
})

/** A service account with all rights. Each of its tokens is bound to a Secret, so deleting that Secret invalidates the token. */
class Account {
  readonly #server: Kubernetes

  private constructor(server: Kubernetes) {
    this.#server = server
  }

  static async create(server: Kubernetes): Promise<Account> {
    await server.call('POST', `${NAMESPACE}/serviceaccounts`, { metadata: { name: 'rotating' } })
    await server.call('POST', '/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings', {
      metadata: { name: 'rotating' },
      roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'cluster-admin' },
      subjects: [{ kind: 'ServiceAccount', name: 'rotating', namespace: 'default' }],
    })
    return new Account(server)
  }

  async token(name: string): Promise<string> {
    await this.#server.call('POST', `${NAMESPACE}/secrets`, { metadata: { name } })
    const boundObjectRef = { kind: 'Secret', apiVersion: 'v1', name }
    const path = `${NAMESPACE}/serviceaccounts/rotating/token`
    const answer = await this.#server.call('POST', path, { spec: { audiences: null, boundObjectRef } })
    return (answer as { readonly status: { readonly token: string } }).status.token
  }

  async revoke(name: string): Promise<void> {
    await this.#server.call('DELETE', `${NAMESPACE}/secrets/${name}`)
  }

  async isAccepted(token: string): Promise<boolean> {
    return (await this.#server.ask('GET', `${NAMESPACE}/pods`, undefined, token))?.status !== 401
  }
}
