import type { NameServices } from '../etcd/names.ts'
import { type EtcdOptions } from '../etcd/options.ts'
import { etcdVoters } from '../etcd/voters.ts'
import type { Store, StoreDeps, StoreIdentity } from '../tree/store.ts'
import { TreeDcs } from '../tree/tree-dcs.ts'
import { assemble } from './parts.ts'
import { Etcd3Tree } from './tree.ts'

/** Makes the adapter for etcd v3; `start` connects it. */
export function createEtcd3(
  options: EtcdOptions,
  identity: StoreIdentity,
  deps: StoreDeps,
  services: NameServices = {},
): Store {
  const parts = assemble(options, identity, deps, services)
  const { http, clock, topology } = parts
  const voters = etcdVoters({
    http,
    clock,
    endpoints: () => topology.endpoints,
    list: (budget) => topology.voters(budget),
  })
  return Object.assign(new TreeDcs(new Etcd3Tree(parts), identity, deps.log), { voters })
}
