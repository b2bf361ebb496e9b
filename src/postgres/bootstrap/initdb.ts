import { join } from 'node:path'
import type { Config } from '../../config/types.ts'
import { withScratchFolder } from '../../files/scratch.ts'
import type { Log } from '../../ports/log.ts'
import { passwordPlaces } from '../connection/password-file.ts'
import type { Commands } from '../tools/command-runner.ts'
import { toolArguments } from '../tools/tool-options.ts'

/**
 * Makes a new, empty cluster (spec postgres.md 4.1). The superuser's password goes through a file that only the agent's user can read
 * and that is gone afterwards, whatever happens.
 */
export async function runInitdb(config: Config, commands: Commands, log: Log, signal: AbortSignal): Promise<boolean> {
  const { args, problems } = toolArguments('initdb', config.bootstrap?.initdb ?? null)
  for (const problem of problems) log.error(problem)
  if (problems.length > 0) return false
  const { superuser, dataDir } = config.postgresql
  const user = superuser.username ? [`--username=${superuser.username}`] : []
  const initdb = async (more: readonly string[]): Promise<boolean> => {
    const all = [...args, ...user, ...more, dataDir]
    const { code, failure } = await commands.tool('initdb', all, { inheritOutput: true, signal })
    if (code !== 0) log.error(`initdb failed: ${failure ?? `exit code ${code}`}`)
    return code === 0
  }
  if (!superuser.password) return initdb([])
  return withScratchFolder(
    { prefix: 'matriarch-initdb-', files: { password: superuser.password }, places: passwordPlaces(config) },
    (folder) => initdb([`--pwfile=${join(folder, 'password')}`]),
  )
}
