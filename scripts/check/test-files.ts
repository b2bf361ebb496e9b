// Which compiled test files there are, and what each needs.
import { globSources } from '../sources.mjs'
import { grouped, isPure } from '../test-groups.mjs'

export const BUILT = '.build/all'
/** `x.pg.test.ts` needs PostgreSQL, `x.etcd.test.ts` etcd, and so on; everything else in src/ needs nothing. */
const SERVERS = ['pg', 'etcd', 'consul', 'kubernetes', 'zookeeper'] as const
/** Enough that the longest of them does not run alone at the end. */
const GROUPS = 6

export function tests(folder: string): string[] {
  return globSources(`${BUILT}/${folder}`, '.test.js')
}

/** @param names paths without `.test.ts` */
export function named(...names: readonly string[]): string[] {
  return names.map((name) => `${BUILT}/${name}.test.js`)
}

export function testsWith(server: (typeof SERVERS)[number]): string[] {
  return tests('src').filter((file) => file.endsWith(`.${server}.test.js`))
}

const needsNothing = (file: string): boolean => !SERVERS.some((server) => file.endsWith(`.${server}.test.js`))

export function pureTests(): string[] {
  return grouped(tests('src').filter(needsNothing).filter(isPure), BUILT, GROUPS)
}

export function unitTests(): string[] {
  const others = ['src', 'scripts', 'test/harness', 'bench', 'test/chaos', 'test/security', 'test/repository']
    .flatMap(tests)
    .filter((file) => needsNothing(file) && !(file.startsWith(`${BUILT}/src/`) && isPure(file)))
  return [...pureTests(), ...others]
}

export function sourceOf(file: string): string {
  return file.slice(BUILT.length + 1).replace(/js$/, 'ts')
}
