// Unit tests that touch nothing outside their process are called pure. They share a process, because starting one takes longer than most of them run.
import { readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'

/** What a test may import of Node and still be pure. */
const HARMLESS = /^node:(test|assert(\/strict)?|path|util)$/

const known = new Map()

/** A compiled test is pure if neither it nor its helpers below test/support/ ask Node for files, processes, sockets or timers. */
export function isPure(file) {
  if (!known.has(file)) known.set(file, !readFileSync(file, 'utf8').includes('process.env') && importsNothing(file))
  return known.get(file)
}

function importsNothing(file) {
  const imports = [...readFileSync(file, 'utf8').matchAll(/^(?:import|export) [^;]*?from '([^']+)'/gm)]
  return imports.every(([, name]) => {
    if (name.startsWith('node:')) return HARMLESS.test(name)
    return !/\/(support|testing)\//.test(name) || isPure(join(dirname(file), name))
  })
}

/**
 * Writes `count` files that each import a share of the tests, and returns their paths. The tests are assigned round-robin, so that similar tests,
 * which are neighbours in `files`, land in different groups.
 */
export function grouped(files, folder, count) {
  return Array.from({ length: count }, (_, i) => {
    const group = join(folder, `pure-${i + 1}.test.js`)
    const part = files.filter((_file, at) => at % count === i)
    writeFileSync(group, part.map((file) => `import './${relative(folder, file)}'\n`).join(''))
    return group
  })
}
