import { createHash } from 'node:crypto'
import type { Store, StoreDeps, StoreIdentity } from '../tree/store.ts'
import { TreeDcs } from '../tree/tree-dcs.ts'
import { type Backend, ClientBackend, MemberBackend } from './backend.ts'
import type { RaftOptions } from './options.ts'
import { RaftTree } from './tree.ts'
import { witnessSender } from './witness-votes.ts'

/** Makes the adapter for the embedded Raft; `start` makes this process a member of the group, or a client of it. */
export function createRaft(options: RaftOptions, identity: StoreIdentity, deps: StoreDeps): Store {
  // A greeting is not encrypted, and has little room.
  const cluster = createHash('sha256').update(identity.prefix).digest('hex').slice(0, 16)
  const backend: Backend =
    identity.mode === 'member' ? new MemberBackend(options, { ...deps, cluster }) : new ClientBackend(options, deps)
  const store = new TreeDcs(new RaftTree(backend, identity, deps), identity, deps.log)
  return Object.assign(store, {
    raftGroup: () => backend.group ?? null,
    ...(backend instanceof MemberBackend && {
      partnerAgents: () => backend.node.partnerAgents,
      sendToWitness: witnessSender(backend),
      transferRaftLeadership: () => backend.node.transferLeadership(),
    }),
  })
}

export { parseRaftOptions, type RaftOptions, raftDataDir } from './options.ts'
