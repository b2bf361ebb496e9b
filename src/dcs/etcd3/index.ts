import type { JsonObject } from '../../cluster/text/json.ts'
import type { NameServices } from '../etcd/names.ts'
import { type EtcdOptions, parseEtcdOptions } from '../etcd/options.ts'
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
  const parseSection = (section: JsonObject) => parseEtcdOptions(section, 'etcd3')
  return new TreeDcs(new Etcd3Tree(assemble(options, identity, deps, services), parseSection), identity, deps.log)
}
