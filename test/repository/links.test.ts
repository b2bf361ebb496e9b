// Links into the manual from outside it: those that programs, examples, charts and alerts print.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { anchorOf, anchorsOf, sectionsOf } from './anchors.ts'

const git = (...words: readonly string[]): string => execFileSync('git', words, { encoding: 'utf8' })
const lines = (text: string): readonly string[] => text.split('\n').filter((line) => line !== '')
const read = (file: string): string => (existsSync(file) ? readFileSync(file, 'utf8') : '')

const SHIPPED = ['src', 'bin', 'demo', 'ansible', 'charts', 'examples', 'packaging', 'fence', 'extension']

interface Citation {
  readonly file: string
  readonly anchor: string | undefined
  /** A heading that a message quotes. A reader looks for these words, so an invisible anchor cannot replace them. */
  readonly title: string | undefined
}

/** A message names a page by its path. The remedy of a problem is a Markdown link, which is printed with `docs/` before it. */
function citationsIn(line: string): readonly Citation[] {
  const pattern = /(?:"([^"]+)" (?:in|of) )?(?:\bdocs\/|\]\(|begin with )(\w[\w/-]*\.md)(?:#([\w-]+))?/g
  const text = line.replaceAll('](#', '](problems.md#')
  return [...text.matchAll(pattern)].map(([, title, page, anchor]) => ({ file: `docs/${page}`, anchor, title }))
}

function isBroken({ file, anchor, title }: Citation): boolean {
  if (title) return !sectionsOf(read(file)).has(anchorOf(title))
  return !existsSync(file) || (anchor !== undefined && !anchorsOf(read(file)).has(anchor))
}

const linesOf = (paths: readonly string[]): readonly string[] => [
  ...new Set(lines(git('grep', '-hIF', '-e', '.md', '-e', '](#', '--', ...paths, ':!*.test.ts', ':!*.md'))),
]
test('every page, anchor and heading that the sources cite exists', () => {
  // The benchmarks also write links between their own pages, which are not in the manual.
  const tools = linesOf(['scripts', 'bench', '.github']).map((line) => line.replaceAll('](', ' '))
  const citations = [...linesOf(SHIPPED), ...tools].flatMap(citationsIn)
  assert.ok(citations.length > 100, `only ${citations.length} citations were found`)
  assert.deepEqual(citations.filter(isBroken), [])
})

test('a missing page, anchor or heading is noticed in each form of citation', () => {
  const verdicts = (line: string): readonly boolean[] => citationsIn(line).map(isBroken)
  assert.deepEqual(verdicts('see docs/gone.md or file:///opt/matriarch/docs/choose-dcs.md'), [true, false])
  assert.deepEqual(verdicts('docs/choose-dcs.md#gone, docs/choose-dcs.md#built-in-raft'), [true, false])
  assert.deepEqual(verdicts('[a](gone.md), [b](choose-dcs.md#gone), [c](choose-dcs.md#built-in-raft)'), [
    true,
    true,
    false,
  ])
  assert.deepEqual(verdicts('[a](#gone), [b](#before-you-reinitialize)'), [true, false])
  assert.deepEqual(verdicts('"Gone" in docs/choose-dcs.md, "Built-in Raft" in docs/choose-dcs.md'), [true, false])
})

test('every file of the repository that a page names in backticks exists', () => {
  const path = /`((?:src|test|bench|scripts|docs|examples|packaging|charts|ansible|site)\/[\w./-]+)`/g
  const named = lines(git('ls-files', 'README.md', 'CONTRIBUTING.md', 'docs/*.md')).flatMap((page) =>
    [...read(page).matchAll(path)].map(([, file = '']) => ({ page, file })),
  )
  assert.ok(named.length > 50, `only ${named.length} files were found`)
  assert.deepEqual(
    named.filter(({ file }) => !file.includes('NAME') && !existsSync(file)),
    [],
  )
})
