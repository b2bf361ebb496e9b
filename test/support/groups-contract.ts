import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lockOwner } from '../../src/cluster/keys/view.ts'
import type { Store } from '../../src/dcs/tree/store.ts'
import { LASTING_TTL_MS } from './dcs-contract.ts'
import { budget } from './real.ts'

/** Tests what the members of a Citus formation need from a DCS with hierarchical keys (spec stores.md 8). */
export function groupsContract(
  name: string,
  open: (tree: string, member: string, ttlMs: number) => Promise<Store>,
): void {
  test(`${name}: 8 the groups of a formation have separate keys, and can be read together from the parent path`, async () => {
    const tree = `formation-${Date.now()}`
    const stores: Store[] = []
    const opened = async (path: string, member: string): Promise<Store> => {
      const store = await open(path, member, LASTING_TTL_MS)
      stores.push(store)
      return store
    }
    try {
      for (const [group, member] of [
        ['0', 'c'],
        ['12', 'w'],
      ] as const) {
        const store = await opened(`${tree}/${group}`, member)
        assert.equal((await store.acquire(budget(5000))).kind, 'done')
        assert.equal((await store.touchMember({ state: 'running' }, budget(5000))).kind, 'done')
      }
      const read = await (await opened(tree, 'above')).loadGroups(budget(5000))
      assert.ok(read.kind === 'done')
      const found = [...read.value].map(([group, view]) => `${group} ${lockOwner(view)} ${view.members[0]?.name}`)
      assert.deepEqual(found.toSorted(), ['0 c c', '12 w w'])
    } finally {
      await Promise.all(stores.map((store) => store.close()))
    }
  })
}
