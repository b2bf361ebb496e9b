import { noStoreMessage } from '../config/sections/section-store.ts'
import type { Problem, StoreConfig } from '../config/types.ts'
import { createConsul, parseConsulOptions } from './consul/index.ts'
import { parseEtcdOptions } from './etcd/options.ts'
import { createEtcd2 } from './etcd2/index.ts'
import { createEtcd3 } from './etcd3/index.ts'
import { createKubernetes, parseKubernetesOptions } from './kubernetes/index.ts'
import { createRaft, parseRaftOptions } from './raft/index.ts'
import { type ParsedSection } from './section-reader.ts'
import type { Store, StoreDeps, StoreIdentity } from './tree/store.ts'
import { createZooKeeper, parseZooKeeperOptions } from './zookeeper/index.ts'

export type SelectOutcome =
  | { readonly kind: 'store'; readonly store: Store }
  | { readonly kind: 'problems'; readonly problems: readonly Problem[] }

/** Makes the adapter that the configuration asks for. Nothing is connected yet. */
export function selectStore(config: StoreConfig, identity: StoreIdentity, deps: StoreDeps): SelectOutcome {
  const create = <Options>(
    parsed: ParsedSection<Options>,
    adapter: (options: Options, identity: StoreIdentity, deps: StoreDeps) => Store,
  ): SelectOutcome =>
    parsed.kind === 'problems' ? parsed : { kind: 'store', store: adapter(parsed.options, identity, deps) }
  switch (config.kind) {
    case 'etcd':
      return create(parseEtcdOptions(config.section, config.kind), createEtcd2)
    case 'etcd3':
      return create(parseEtcdOptions(config.section, config.kind), createEtcd3)
    case 'raft':
      return create(parseRaftOptions(config.section), createRaft)
    case 'consul':
      return create(parseConsulOptions(config.section), createConsul)
    case 'kubernetes':
      return create(parseKubernetesOptions(config.section), createKubernetes)
    case 'exhibitor':
    case 'zookeeper':
      return create(parseZooKeeperOptions(config.section, config.kind), createZooKeeper)
    case null:
      return {
        kind: 'problems',
        problems: [{ severity: 'error', key: '', message: noStoreMessage(), file: null, line: null }],
      }
  }
}
