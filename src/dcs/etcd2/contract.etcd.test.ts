import { after, before, describe } from 'node:test'
import { storeContract } from '../../../test/support/dcs-contract.ts'
import { type EtcdProcess, hasEtcd, startCluster } from '../../../test/support/etcd-process.ts'
import { startedStore, TIMING } from '../../../test/support/etcd-store.ts'
import { groupsContract } from '../../../test/support/groups-contract.ts'
import { budget, systemClock } from '../../../test/support/real.ts'
import type { Store } from '../tree/store.ts'

const TTL_MS = 2000

describe('etcd by version 2 of its API', { skip: hasEtcd() ? false : 'etcd is not installed' }, () => {
  let servers: EtcdProcess[] = []
  before(async () => {
    servers = await startCluster(1, ['--enable-v2'])
  })
  after(() => Promise.all(servers.map((server) => server.remove())))

  const open = async (tree: string, member: string, ttlMs: number): Promise<Store> => {
    const made = await startedStore({
      kind: 'etcd',
      section: { hosts: servers.map(({ clientPort }) => `127.0.0.1:${clientPort}`) },
      name: member,
      prefix: `/service/${tree}/`,
      timing: { ...TIMING, ttlMs, loopWaitMs: 500 },
    })
    return made.store
  }

  groupsContract('etcd', open)
  storeContract('etcd', async () => ({
    clock: systemClock,
    ttlMs: TTL_MS,
    pass: (ms) => systemClock.sleep(ms, budget(ms + 1000).signal),
    open,
  }))
})
