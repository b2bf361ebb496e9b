import { dirname } from 'node:path'
import { parseBool } from '../../cluster/text/values.ts'
import type { Context } from '../context.ts'
import { errorCode, syncDirectory } from '../files.ts'
import { failureLineOf } from '../tools/command-runner.ts'
import { directoriesOf } from './move-aside.ts'

/** Syncs a data directory with its WAL and tablespaces, whatever program has written them. @throws where that fails */
export async function syncData({ commands, config }: Pick<Context, 'commands' | 'config'>): Promise<void> {
  const { dataDir, parameters } = config().postgresql
  // A server with `fsync = off` does not survive a power loss anyway.
  if (parseBool(parameters['fsync']) === false) return
  // The sync cannot be cancelled, because the data would then have to be discarded although they are complete.
  const { signal } = new AbortController()
  const result = await commands.tool('initdb', ['--sync-only', dataDir], { signal })
  // A host that only ever holds replicas may have no initdb.
  const { code, failure, stderr } = result.failure === 'not-started' ? await commands.run(['sync'], { signal }) : result
  const said = stderr.split('\n').reduce(failureLineOf, '')
  if (code !== 0) throw new Error(`${dataDir} could not be synced to disk: ${said || (failure ?? `code=${code}`)}`)
  // initdb does not sync the parents of these directories. A parent that is inaccessible or read-only is skipped, because the agent has created
  // nothing in it.
  for (const place of await directoriesOf(dataDir))
    await syncDirectory(dirname(place)).catch((error: unknown) => {
      if (!['EACCES', 'EINVAL', 'EROFS'].includes(errorCode(error))) throw error
    })
}
