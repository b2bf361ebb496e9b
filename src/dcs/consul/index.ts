import type { JsonObject } from '../../cluster/text/json.ts'
import type { Store, StoreDeps, StoreIdentity } from '../tree/store.ts'
import { TreeDcs } from '../tree/tree-dcs.ts'
import { type ConsulOptions, type ConsulOptionsOutcome, parseConsulOptions as parse } from './options.ts'
import { assemble } from './parts.ts'
import { ConsulTree } from './tree.ts'

export function parseConsulOptions(section: JsonObject): ConsulOptionsOutcome {
  return parse(section, process.env)
}

/** Makes the adapter for Consul; `start` connects it. */
export function createConsul(options: ConsulOptions, identity: StoreIdentity, deps: StoreDeps): Store {
  return new TreeDcs(new ConsulTree(assemble(options, identity, deps, parseConsulOptions)), identity, deps.log)
}
