import type { Store, StoreDeps, StoreIdentity } from '../tree/store.ts'
import { TreeDcs } from '../tree/tree-dcs.ts'
import { type Backend, ClientBackend, MemberBackend } from './backend.ts'
import type { RaftOptions } from './options.ts'
import { RaftTree } from './tree.ts'
import { witnessSender } from './witness-votes.ts'

/** Makes the adapter for the embedded Raft; `start` makes this process a member of the group, or a client of it. */
export function createRaft(options: RaftOptions, identity: StoreIdentity, deps: StoreDeps): Store {
  const backend: Backend =
    identity.mode === 'member' ? new MemberBackend(options, deps) : new ClientBackend(options, deps)
  const store = new TreeDcs(new RaftTree(backend, identity, deps), identity, deps.log)
  return Object.assign(store, {
    raftGroup: () => backend.group ?? null,
    ...(backend instanceof MemberBackend && {
      sendToWitness: witnessSender(backend),
      transferRaftLeadership: () => backend.node.transferLeadership(),
    }),
  })
}

export { parseRaftOptions, type RaftOptions, raftDataDir } from './options.ts'
