import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ToolOptions } from '../../config/types.ts'
import { toolArguments } from './tool-options.ts'

const initdb = (options: ToolOptions) => toolArguments('initdb', options)

test('5.3 the options of a tool may be a list of names and name-value pairs, or a mapping, whose entries without a value are skipped', () => {
  assert.deepEqual(initdb(['data-checksums', { encoding: 'UTF8' }, { 'wal-segsize': 64 }]).args, [
    '--data-checksums',
    '--encoding=UTF8',
    '--wal-segsize=64',
  ])
  assert.deepEqual(initdb({ locale: 'C', 'no-sync': null, x: '' }), { args: ['--locale=C'], problems: [] })
  assert.deepEqual(initdb(null), { args: [], problems: [] })
})

test('an option may be written with leading dashes, as name=value or with the value true, and a null list item is skipped', () => {
  const written = ['--data-checksums', { '--encoding': 'UTF8' }, 'locale=C', { 'no-sync': true }, null]
  const args = ['--data-checksums', '--encoding=UTF8', '--locale=C', '--no-sync']
  assert.deepEqual(initdb(written), { args, problems: [] })
  assert.deepEqual(initdb({ '--data-checksums': true }), { args: ['--data-checksums'], problems: [] })
})

test('5.3 an option value that is a single quoted word loses its quotes, and any other value stays unchanged', () => {
  assert.deepEqual(initdb([{ a: '"x y"' }, { b: "'x'" }, { c: 'x y' }, { d: `"x" "y"` }]).args, [
    '--a=x y',
    '--b=x',
    '--c=x y',
    '--d="x" "y"',
  ])
})

test('5.3 forbidden and malformed options are reported and left out', () => {
  assert.deepEqual(initdb([{ pgdata: '/x' }, 'version', { a: '1', b: '2' }, { c: false }, 7, '-k', '--pgdata=/x']), {
    args: [],
    problems: [
      'initdb option pgdata is refused: it conflicts with how the agent runs the tool',
      'initdb option version is refused: it conflicts with how the agent runs the tool',
      "initdb option {'a': '1', 'b': '2'} is refused: expected a name, or one name with a text as its value",
      "initdb option {'c': False} is refused: expected a name, or one name with a text as its value",
      'initdb option 7 is refused: expected a name, or one name with a text as its value',
      '-k option for initdb: its long name is expected, without dashes',
      'initdb option pgdata is refused: it conflicts with how the agent runs the tool',
    ],
  })
  assert.deepEqual(initdb('x').problems, ['initdb options are refused: expected a list or a mapping'])
  for (const name of ['source-server', 'dry-run', 'help'])
    assert.equal(toolArguments('pg_rewind', [name]).problems.length, 1)
})

test('5.4 pg_basebackup may use server-side compression from 15 on, but no option that changes where or in which format it writes', () => {
  const allowed = (option: string, major = 150000) => toolArguments('basebackup', [option], major).args.length === 1
  assert.equal(allowed('compress=server-gzip', 140000), false)
  assert.equal(allowed('compress=server-gzip'), true)
  assert.equal(allowed('compress=gzip'), false)
  assert.equal(allowed('compress'), false)
  assert.equal(allowed('checkpoint=fast'), true)
  assert.equal(allowed('dbname=x'), false)
})
