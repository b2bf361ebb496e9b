import { spawnSync } from 'node:child_process'

/** @returns the version that is installed now */
export function installPatroni(version: string | undefined): string {
  const script = `import { findPatroni, latestPatroni } from './scripts/patroni.mjs'
    const version = process.argv[1] ?? latestPatroni()
    const { missing } = findPatroni(version)
    console.log(missing ?? version)
    process.exitCode = missing ? 1 : 0`
  const words = ['--input-type=module', '-e', script, ...(version === undefined ? [] : ['--', version])]
  const { status, stdout, stderr } = spawnSync(process.execPath, words, { encoding: 'utf8', timeout: 600_000 })
  if (status !== 0) throw new Error(`cannot install Patroni: ${(stdout + stderr).trim()}`)
  return stdout.trim()
}

export function oneOf<T extends string>(option: string, text: string, allowed: readonly T[]): T {
  const found = allowed.find((one) => one === text)
  if (found === undefined) throw new Error(`${option} is "${text}", expected one of ${allowed.join(', ')}`)
  return found
}

export function positive(option: string, text: string): number {
  const value = Number(text)
  if (!(value > 0)) throw new Error(`${option} is "${text}", expected a positive number`)
  return value
}

export function whole(option: string, text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new Error(`${option} is "${text}", expected a whole number above 0`)
  return Number(text)
}

export function versionOf(program: string, word = '--version'): string {
  return /\d+(\.\d+)+/.exec(spawnSync(program, [word], { encoding: 'utf8' }).stdout)?.[0] ?? 'unknown'
}

export function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
