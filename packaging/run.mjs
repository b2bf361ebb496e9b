import { spawnSync } from 'node:child_process'

/** @returns the command's standard output @throws with the end of its output if it fails */
export function run(command, args, options = {}) {
  const { status, stdout, stderr, error } = spawnSync(command, args, {
    encoding: 'utf8',
    maxBuffer: 1 << 26,
    ...options,
  })
  if (status === 0) return stdout
  throw new Error(`${command}: ${error?.message ?? (stderr.trim().split('\n').slice(-5).join('\n') || stdout.trim())}`)
}
