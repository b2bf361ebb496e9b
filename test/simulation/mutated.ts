import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

/** An edit of a compiled module: a text that occurs there exactly once, and its replacement. */
export type Edit = readonly [file: string, text: string, instead: string]

const PARTS = [
  'src/cluster',
  'src/ports',
  'src/ha',
  'src/raft',
  'src/dcs/tree',
  'src/router/core',
  'src/postgres/core',
  'src/agent/name-check.js',
  'test/simulation',
]

/** Imports a module of the simulator from a changed copy of the compiled code. */
export async function importMutated<T>(module: string, edits: readonly Edit[]): Promise<T> {
  const root = mkdtempSync(join(tmpdir(), 'matriarch-mutant-'))
  try {
    // The copy imports packages.
    symlinkSync(join(process.cwd(), 'node_modules'), join(root, 'node_modules'))
    const filter = (path: string): boolean => !/\.(test\.js|map|ts)$/.test(path)
    for (const part of PARTS)
      cpSync(join(import.meta.dirname, '..', '..', part), join(root, part), { recursive: true, filter })
    writeFileSync(join(root, 'package.json'), '{"type": "module"}')
    for (const [file, text, instead] of edits) {
      const parts = readFileSync(join(root, file), 'utf8').split(text)
      assert.equal(parts.length, 2, `${file} has to contain once: ${text}`)
      writeFileSync(join(root, file), parts.join(instead))
    }
    return (await import(pathToFileURL(join(root, 'test/simulation', module)).href)) as T
  } finally {
    rmSync(root, { recursive: true })
  }
}
