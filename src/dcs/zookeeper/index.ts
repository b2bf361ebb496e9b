import { loadTls } from '../../http/tls.ts'
import { adapterContext } from '../tree/context.ts'
import { Mirror } from '../tree/mirror.ts'
import type { Store, StoreDeps, StoreIdentity } from '../tree/store.ts'
import { TreeDcs } from '../tree/tree-dcs.ts'
import { Ensemble } from './ensemble.ts'
import type { ZooKeeperOptions } from './options.ts'
import { Session } from './session.ts'
import { NodeSource } from './source.ts'
import { ZooKeeperTree } from './tree.ts'
import { ZnodeWriter } from './writer.ts'

/** Makes the adapter for ZooKeeper; `start` connects it. */
export function createZooKeeper(options: ZooKeeperOptions, identity: StoreIdentity, deps: StoreDeps): Store {
  const { tls, acl, credentials, chroot } = options
  const context = adapterContext('zookeeper', identity, deps)
  const ensemble = new Ensemble(options.servers, deps)
  const session = new Session({
    ...context,
    ensemble,
    credentials,
    tls: () => (tls ? loadTls(tls.files, tls.verify ? 'chain' : 'none') : null),
  })
  const base = chroot + identity.prefix.replace(/\/$/, '')
  const mirror = identity.mode === 'member' ? new Mirror(new NodeSource({ ...context, session, base }), context) : null
  const writer = new ZnodeWriter({ session, base, acl, mirror })
  return new TreeDcs(new ZooKeeperTree({ ...context, ensemble, session, writer, base, mirror }), identity, deps.log)
}

export { parseZooKeeperOptions, type ZooKeeperOptions } from './options.ts'
