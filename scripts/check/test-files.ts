// Test files are known by their source path without `.test.ts`, such as `src/cluster/wal/lsn`.
import { globSources } from '../sources.mjs'

export const BUILT = '.build/all'
const ENDING = '.test.ts'

export function testFiles(): string[] {
  const folders = ['src', 'test', 'bench', 'packaging', 'scripts']
  return folders.flatMap((folder) => globSources(folder, ENDING)).map((path) => path.slice(0, -ENDING.length))
}

export const sourceOf = (file: string): string => `${file}${ENDING}`
export const compiled = (file: string): string => `${BUILT}/${file}.test.js`

/** Whether the file matches one of the glob patterns. `*` stays within a folder and `**` does not. */
export function matches(file: string, patterns: readonly string[] = []): boolean {
  return patterns.some((pattern) => expressionOf(pattern).test(file))
}

/** Caches the regular expression of each glob pattern, because every pattern is tried on every test file. */
const expressions = new Map<string, RegExp>()

function expressionOf(pattern: string): RegExp {
  const known = expressions.get(pattern)
  if (known) return known
  const source = pattern.replace(/\*\*|\W/g, (part) => ({ '**': '.*', '*': '[^/]*' })[part] ?? `\\${part}`)
  const expression = new RegExp(`^${source}$`)
  expressions.set(pattern, expression)
  return expression
}
