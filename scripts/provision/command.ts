import { spawnSync } from 'node:child_process'

/** The default timeout for a command that fetches programs for the tests. */
const LIMIT_MS = 5 * 60_000

/** @returns the command's standard output @throws if the command fails, with the reason in one line */
export function output(
  command: string,
  args: readonly string[],
  cwd = '.',
  env = process.env,
  timeout = LIMIT_MS,
): string {
  const options = { cwd, env, encoding: 'utf8', maxBuffer: 1 << 26, timeout } as const
  const { status, stdout, stderr, error } = spawnSync(command, args, options)
  if (status === 0) return stdout
  throw new Error(`${command}: ${error?.message ?? stderr.trim().split('\n').at(-1)}`)
}

export function runs(command: string, ...args: string[]): boolean {
  return spawnSync(command, args, { stdio: 'ignore' }).status === 0
}

/** The result of looking for a program. `missing` says in one line why the program is not available. */
export type Found<T> = { readonly found: T } | { readonly missing: string }

export function attempt<T>(find: () => T): Found<T> {
  try {
    return { found: find() }
  } catch (error) {
    return { missing: (error instanceof Error ? error.message : String(error)).split('\n')[0] ?? '' }
  }
}
