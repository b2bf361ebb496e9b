import { spawnSync } from 'node:child_process'
import { join } from 'node:path'

export { backupFile, shareRepository } from '../harness/backup-repository.ts'

/** The first pgBackRest version that supports each major version of PostgreSQL. */
const KNOWS = [
  [19, 2.59],
  [18, 2.56],
  [17, 2.54],
  [16, 2.48],
] as const
/** The first pgBackRest version with annotations, which hold the results of test restores. */
const ANNOTATES = 2.41

/** Returns 0 if pgBackRest is not installed. */
export function pgBackRestVersion(): number {
  const told = spawnSync('pgbackrest', ['version'], { encoding: 'utf8' }).stdout ?? ''
  return Number(/(\d+\.\d+)/.exec(told)?.[1] ?? 0)
}

/** Returns the reason to skip tests that need pgBackRest, or `false`. */
export function withoutPgBackRest(postgresBin: string | undefined): string | false {
  const version = pgBackRestVersion()
  if (version === 0) return 'pgBackRest is not installed'
  const server = spawnSync(join(postgresBin ?? '', 'postgres'), ['--version'], { encoding: 'utf8' }).stdout ?? ''
  const major = Number(/\) (\d+)/.exec(server)?.[1] ?? 0)
  const needed = KNOWS.find(([known]) => major >= known)?.[1] ?? ANNOTATES
  return version < needed && `pgBackRest ${version} is too old for PostgreSQL ${major}: ${needed} is needed`
}
