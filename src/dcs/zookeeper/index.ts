import { loadTls } from '../../http/tls.ts'
import { Mirror } from '../tree/mirror.ts'
import type { Store, StoreDeps, StoreIdentity } from '../tree/store.ts'
import { TreeDcs } from '../tree/tree-dcs.ts'
import { Ensemble } from './ensemble.ts'
import type { ZooKeeperOptions } from './options.ts'
import { Session } from './session.ts'
import { NodeSource } from './source.ts'
import { type Parts, ZooKeeperTree } from './tree.ts'
import { ZnodeWriter } from './writer.ts'

/** Makes the adapter for ZooKeeper; `start` connects it. */
export function createZooKeeper(options: ZooKeeperOptions, identity: StoreIdentity, deps: StoreDeps): Store {
  const { clock, log, random } = deps
  const { tls, acl, credentials, chroot } = options
  const timing = { now: identity.timing }
  const common = { clock, log, timing: () => timing.now }
  const ensemble = new Ensemble(options.servers, deps)
  const session = new Session({
    ...common,
    random,
    ensemble,
    credentials,
    tls: () => (tls ? loadTls(tls.files, tls.verify ? 'chain' : 'none') : null),
  })
  const base = chroot + identity.prefix.replace(/\/$/, '')
  const notify: Parts['notify'] = { listener: () => {} }
  const source = new NodeSource({ ...common, session, base })
  const mirror =
    identity.mode === 'member'
      ? new Mirror(source, { ...common, store: 'zookeeper', notify: (event) => notify.listener(event) })
      : null
  const writer = new ZnodeWriter({ session, base, acl, mirror })
  const follow = (): void => ensemble.follow(session.closing)
  return new TreeDcs(
    new ZooKeeperTree({ clock, log, timing, session, writer, base, mirror, notify, pollExhibitor: follow }),
    identity,
    log,
  )
}

export { parseZooKeeperOptions, type ZooKeeperOptions } from './options.ts'
