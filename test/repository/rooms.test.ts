import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { ORDERS, orderViolations, PARTS } from './order.ts'
import { importCycles, ROOMS, violations } from './rooms.ts'

test('every source folder imports only from the folders and packages that rooms.ts allows for it', () => {
  const files = ['src', 'test/simulation', 'test/harness', 'bench', 'test/chaos'].flatMap(sourcesIn)
  assert.ok(files.length > 30, 'the sources were found')
  const found = files.flatMap((file) => violations(file, readFileSync(file, 'utf8')))
  assert.deepEqual(
    found.map(({ file, line, because }) => `${file}:${line}: ${because}`),
    [],
  )
})

test('the import check reports an import from a folder or a package that rooms.ts does not allow, in every syntactic form', () => {
  const cases: readonly [file: string, source: string, expected: RegExp][] = [
    ['src/cluster/time.ts', "import type { Clock } from '../ports/clock.ts'", /may not import from src\/ports/],
    ['src/ha/cycle.ts', "import { x } from '../postgres/control.ts'", /may not import from src\/postgres/],
    ['src/ha/cycle.ts', "import { readFileSync } from 'node:fs'", /may not import node:fs/],
    ['src/dcs/etcd3/watch.ts', "import {\n  x,\n} from '../../postgres/x.ts'", /may not import from src\/postgres/],
    ['src/api/server.ts', "export * from '../agent/main.ts'", /may not import from src\/agent/],
    ['src/agent/main.ts', "const x = await import('../ctl/main.ts')", /may not import from src\/ctl/],
    ['src/dcs/etcd3/http.ts', "import { request } from 'undici'", /may not import undici/],
    ['src/log/log.ts', "import { x } from './format'", /end in \.ts/],
    ['src/observe/watch.ts', "import { x } from '../dcs/select.ts'", /may not import from src\/dcs/],
    ['src/observe/watch.ts', "import { x } from '../peers/peers.ts'", /may not import from src\/peers/],
    ['src/observe/watch.ts', "import { writeFile } from 'node:fs'", /may not import node:fs/],
    ['src/utils/x.ts', '', /no room/],
    ['test/harness/demo/main.ts', "import { x } from '../../../src/agent/main.ts'", /may not import from src\/agent/],
  ]
  for (const [file, source, expected] of cases) {
    const [first, ...more] = violations(file, source)
    assert.match(first?.because ?? 'nothing found', expected, file)
    assert.equal(more.length, 0)
  }
})

test('the import check accepts imports within a folder, and from the folders and packages that rooms.ts allows for it', () => {
  assert.deepEqual(violations('src/agent/main.ts', "import { x } from '../ha/cycle.ts'\nimport 'node:fs'\n"), [])
  assert.deepEqual(violations('src/dcs/etcd3/watch.ts', "import { x } from '../lease.ts'\n"), [])
  assert.deepEqual(violations('src/ha/cycle.test.ts', "import { test } from 'node:test'\n"), [])
})

test('the allowed imports between folders form no cycle', () => {
  const below = (room: string, seen: readonly string[]): void => {
    assert.ok(!seen.includes(room), [...seen, room].join(' > '))
    for (const next of ROOMS[`src/${room}`]?.rooms ?? []) if (next !== room) below(next, [...seen, room])
  }
  for (const room of Object.keys(ROOMS)) below(room.replace(/^src\//, ''), [])
})

test('the parts of src/ha and src/postgres import each other only in the order of order.ts, which names no part that is gone', () => {
  const files = Object.keys(ORDERS)
    .flatMap(sourcesIn)
    .filter((file) => !file.endsWith('.test.ts'))
  assert.ok(files.length > 30, 'the sources were found')
  const found = files.flatMap((file) => orderViolations(file, readFileSync(file, 'utf8')))
  assert.deepEqual(
    found.map(({ file, line, because }) => `${file}:${line}: ${because}`),
    [],
  )
  assert.deepEqual(
    PARTS.filter(({ path }) => !existsSync(path)),
    [],
  )
})

test('the order check refuses an import from a higher part of src/ha, and a type only if it brings a duty below the duties', () => {
  const cases: readonly [file: string, source: string, expected: RegExp][] = [
    ['leadership/rules/x.ts', "import { x } from '../election.ts'", /rules may not import from src\/ha\/leadership,/],
    ['leadership/facts/x.ts', "import { x } from '../rules/rule.ts'", /may not import from src\/ha\/leadership\/rules/],
    ['data/x.ts', "import type { X } from '../recovery/repair.ts'", /may not import from src\/ha\/recovery/],
    ['recovery/x.ts', "export { x } from '../promotion/promotion.ts'", /may not import from src\/ha\/promotion/],
    ['utils/x.ts', '', /has no place/],
    ['promotion/x.ts', "import { x } from '../recovery/follow.ts'", /^allowed$/],
    ['sync/x.ts', "import { x } from '../admission/rule.ts'", /^allowed$/],
    ['state/x.ts', "import type { X } from '../sync/plan.ts'", /^allowed$/],
    ['demotion/x.ts', "import type { X } from '../situation/survey.ts'", /^allowed$/],
  ]
  for (const [file, source, expected] of cases)
    assert.match(orderViolations(`src/ha/${file}`, source)[0]?.because ?? 'allowed', expected, file)
})

test('the order check applies the same rule to src/postgres', () => {
  const verdict = (file: string, source: string): string =>
    orderViolations(`src/postgres/${file}`, source)[0]?.because ?? 'allowed'
  assert.match(
    verdict('wal/x.ts', "import { x } from '../sessions/x.ts'"),
    /may not import from src\/postgres\/sessions/,
  )
  assert.match(verdict('wal/x.ts', "import type { X } from '../rewind/x.ts'"), /may not import from/)
  assert.equal(verdict('wal/x.ts', "import type { X } from '../sessions/x.ts'"), 'allowed')
  assert.equal(verdict('rewind/x.ts', "import { x } from '../wal/x.ts'"), 'allowed')
})

test('no files of src, bench or scripts import each other in a cycle, not even for types', () => {
  const sources = new Map(
    ['src', 'bench', 'scripts'].flatMap(sourcesIn).map((file) => [file, readFileSync(file, 'utf8')]),
  )
  assert.ok(sources.size > 30, 'the sources were found')
  assert.deepEqual(importCycles(sources), [])
})

test('the cycle check finds a cycle through a type import, a re-export and a dynamic import, and does not mistake two imports of one file for a cycle', () => {
  const sources = new Map([
    ['src/a.ts', "import type { B } from './x/b.ts'\nimport { c } from './c.ts'"],
    ['src/x/b.ts', "export * from '../c.ts'"],
    ['src/c.ts', ''],
  ])
  assert.deepEqual(importCycles(sources), [])
  sources.set('src/c.ts', "await import('./a.ts')")
  assert.deepEqual(importCycles(sources), ['src/a.ts > src/x/b.ts > src/c.ts > src/a.ts'])
})

test('the linter bans clocks and other globals in every folder that is not allowed to import Node.js modules, and no file there calls `new Date()`', () => {
  const { overrides } = JSON.parse(readFileSync('.oxlintrc.json', 'utf8')) as {
    overrides: { files: string[]; rules: Record<string, unknown> }[]
  }
  const banned = overrides
    .filter(({ rules }) => Array.isArray(rules['no-restricted-globals']))
    .flatMap(({ files }) => files)
  for (const [room, { packages }] of Object.entries(ROOMS)) {
    if (packages.includes('node:') || room === 'src/dashboard') continue
    assert.ok(banned.includes(`${room}/**`), `${room} is missing in .oxlintrc.json`)
    for (const file of sourcesIn(room).filter((name) => !name.endsWith('.test.ts')))
      assert.doesNotMatch(readFileSync(file, 'utf8'), /\bDate\(\)/, file)
  }
})

test('nothing outside src/ha and src/dcs takes or renews the leader lock', () => {
  const takesLock = /\.acquire\b|\b(dcs|store)\.(take|renew)\b|\b(acquireLock|takeLock|renewLock\w*|runForLock)\b/
  const takers = sourcesIn('src').filter(
    (file) => !/\.test\.ts$|\/testing\//.test(file) && takesLock.test(readFileSync(file, 'utf8')),
  )
  assert.ok(takers.includes('src/ha/lock/lock.ts'), 'the pattern finds the code that does')
  assert.deepEqual(
    takers.filter((file) => !/^src\/(ha|dcs)\//.test(file)),
    [],
  )
})

function sourcesIn(folder: string): string[] {
  let names: string[] = []
  try {
    names = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
  }
  return names.filter((name) => name.endsWith('.ts')).map((name) => `${folder}/${name}`)
}
