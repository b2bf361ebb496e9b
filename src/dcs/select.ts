import { noStoreMessage } from '../config/sections/section-store.ts'
import type { Problem, StoreConfig } from '../config/types.ts'
import { createConsul, parseConsulOptions } from './consul/index.ts'
import { parseEtcdOptions } from './etcd/options.ts'
import { createEtcd2 } from './etcd2/index.ts'
import { createEtcd3 } from './etcd3/index.ts'
import { createKubernetes, parseKubernetesOptions } from './kubernetes/index.ts'
import { createRaft, parseRaftOptions } from './raft/index.ts'
import type { Store, StoreDeps, StoreIdentity } from './tree/store.ts'
import { createZooKeeper, parseZooKeeperOptions } from './zookeeper/index.ts'

export type SelectOutcome =
  | { readonly kind: 'store'; readonly store: Store }
  | { readonly kind: 'problems'; readonly problems: readonly Problem[] }

/** Makes the adapter that the configuration asks for. Nothing is connected yet. */
export function selectStore(config: StoreConfig, identity: StoreIdentity, deps: StoreDeps): SelectOutcome {
  switch (config.kind) {
    case 'etcd':
    case 'etcd3': {
      const parsed = parseEtcdOptions(config.section, config.kind)
      if (parsed.kind === 'problems') return parsed
      const create = config.kind === 'etcd' ? createEtcd2 : createEtcd3
      return { kind: 'store', store: create(parsed.options, identity, deps) }
    }
    case 'raft': {
      const parsed = parseRaftOptions(config.section)
      if (parsed.kind === 'problems') return parsed
      return { kind: 'store', store: createRaft(parsed.options, identity, deps) }
    }
    case 'consul': {
      const parsed = parseConsulOptions(config.section)
      if (parsed.kind === 'problems') return parsed
      return { kind: 'store', store: createConsul(parsed.options, identity, deps) }
    }
    case 'kubernetes': {
      const parsed = parseKubernetesOptions(config.section)
      if (parsed.kind === 'problems') return parsed
      return { kind: 'store', store: createKubernetes(parsed.options, identity, deps) }
    }
    case 'exhibitor':
    case 'zookeeper': {
      const parsed = parseZooKeeperOptions(config.section, config.kind)
      if (parsed.kind === 'problems') return parsed
      return { kind: 'store', store: createZooKeeper(parsed.options, identity, deps) }
    }
    case null:
      return {
        kind: 'problems',
        problems: [{ severity: 'error', key: '', message: noStoreMessage(), file: null, line: null }],
      }
  }
}
