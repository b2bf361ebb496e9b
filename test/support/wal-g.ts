import { spawnSync } from 'node:child_process'

/** Returns the reason to skip tests that need WAL-G, or `false` if it is installed. */
export function withoutWalG(): string | false {
  return spawnSync('wal-g', ['--version']).status !== 0 && 'WAL-G is not installed: put wal-g into PATH'
}
