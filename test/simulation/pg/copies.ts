import type { Bootstrap, Copies } from '../../../src/ports/postgres-data.ts'
import { fateByFreeSpace, worthOf } from '../../../src/postgres/core/old-data-fate.ts'
import type { SimLocalServer } from './adapter.ts'
import { type Local, pause, serverOf } from './context.ts'
import { baseBackup, canReach, initdb } from './copying.ts'
import type { SimDataDirectory } from './data-directory.ts'
import type { SimLifecycle } from './lifecycle.ts'

export function simBootstrap(local: Local, postgres: SimLocalServer, lifecycle: SimLifecycle): Bootstrap {
  return {
    isConfigured: () => true,
    listedMembers: () => [],
    refusal: () => null,
    async create(signal) {
      postgres.setState('initializing new cluster')
      const made = await initdb(local, signal)
      if (!made) postgres.setState('initdb failed')
      return made && (await lifecycle.start({ timeoutMs: null }, null, signal)) === 'running'
    },
    async finish(signal) {
      await pause(local, 100, signal)
      return postgres.isAlive()
    },
    // Simulated data can always be moved aside.
    abandon: async () => {},
  }
}

export function simCopies(local: Local, postgres: SimLocalServer, dataDirectory: SimDataDirectory): Copies {
  return {
    needNoSource: () => false,
    async obstacle({ source: upstream }, signal) {
      const source = serverOf(local, upstream)
      await pause(local, 3, signal)
      return source && canReach(local, source) ? null : 'no connection'
    },
    // A simulated server never removes WAL.
    searchWal: async () => ({ kind: 'archived' }),
    async fateOfOldData({ source, mayHoldRealData }) {
      const worth = worthOf({
        isUnfinishedCopy: false,
        own: local.server.files?.systemIdentifier ?? null,
        source: serverOf(local, source)?.files?.systemIdentifier ?? null,
        mayHoldRealData,
        isInputOfMethod: false,
      })
      // A simulated disk always has room.
      return worth === 'disposable' || !local.server.files ? { kind: 'overwritten' } : fateByFreeSpace(worth, null)
    },
    setOldDataAside: () => dataDirectory.moveAside(),
    async make(request, signal) {
      postgres.setState('creating replica')
      dataDirectory.forgetSystemIdentifier()
      const made = request.source !== null && (await baseBackup(local, request.source, signal))
      postgres.setState('stopped')
      if (made) postgres.setRole('replica')
      return made
    },
  }
}
