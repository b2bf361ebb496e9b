import type { Problem, StoreConfig } from '../config/types.ts'
import { selectStore } from './select.ts'
import type { Store, StoreDeps, StoreIdentity } from './tree/store.ts'

type ReaderOutcome =
  | { readonly kind: 'reader'; readonly reader: Pick<Store, 'start' | 'load' | 'close'> }
  | { readonly kind: 'problems'; readonly problems: readonly Problem[] }

/**
 * Makes a client of the DCS without the methods that write. It connects only in `start`, which takes no lease, registers no service and creates no
 * path. ZooKeeper gives even a reader a session, but that creates no node.
 */
export function selectReader(
  config: StoreConfig,
  identity: Omit<StoreIdentity, 'mode'>,
  deps: StoreDeps,
): ReaderOutcome {
  const selected = selectStore(config, { ...identity, mode: 'client' }, deps)
  if (selected.kind === 'problems') return selected
  const { store } = selected
  return {
    kind: 'reader',
    reader: {
      start: (signal) => store.start(signal),
      load: (budget) => store.load(budget),
      close: () => store.close(),
    },
  }
}
