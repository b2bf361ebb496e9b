import type { Store, StoreDeps, StoreIdentity } from '../tree/store.ts'
import { TreeDcs } from '../tree/tree-dcs.ts'
import { type ConsulOptions } from './options.ts'
import { assemble } from './parts.ts'
import { ConsulTree } from './tree.ts'

/** Makes the adapter for Consul; `start` connects it. */
export function createConsul(options: ConsulOptions, identity: StoreIdentity, deps: StoreDeps): Store {
  return new TreeDcs(new ConsulTree(assemble(options, identity, deps)), identity, deps.log)
}

export { parseConsulOptions } from './options.ts'
