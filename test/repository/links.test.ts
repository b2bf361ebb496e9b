// Links into the manual from outside it: those that a release has published, and those in messages and examples.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { PREVIOUS_RELEASE } from '../harness/checkouts.ts'
import { anchorOf, anchorsOf, hasMoved, sectionsOf } from './anchors.ts'

const git = (...words: readonly string[]): string => execFileSync('git', words, { encoding: 'utf8' })
const lines = (text: string): readonly string[] => text.split('\n').filter((line) => line !== '')
const read = (file: string): string => (existsSync(file) ? readFileSync(file, 'utf8') : '')

/** @returns the text to which the link right after this anchor leads, or `null` if no link follows it */
function forwardedText(file: string, anchor: string): string | null {
  const pattern = new RegExp(`<a id="${anchor}"></a>(?:<a id="[^"]+"></a>)*\\[[^\\]]+\\]\\(([^)#]+)#?([^)]*)\\)`)
  const [, path, heading] = pattern.exec(read(file)) ?? []
  if (path === undefined) return null
  const page = read(join(dirname(file), path))
  return heading ? (sectionsOf(page).get(heading) ?? '') : page
}

/**
 * The share of the released section's words of five or more letters that also occur in the present text. It stays high if the section was
 * only edited, and is low if a link leads to an unrelated section.
 */
function shareKept(released: string, present: string): number {
  const wordsOf = (text: string): ReadonlySet<string> => new Set(text.toLowerCase().match(/\w{5,}/g))
  const [before, now] = [wordsOf(released), wordsOf(present)]
  return [...before].filter((word) => now.has(word)).length / before.size
}

test('every page and anchor in the documents of the last release still exists, or links to the place to which its text has moved', () => {
  const files = lines(git('ls-tree', '-r', '--name-only', PREVIOUS_RELEASE, 'README.md', 'CONTRIBUTING.md', 'docs'))
  assert.ok(files.length > 50, `only ${files.length} files were found`)
  const lost = files.filter((file) => !existsSync(file))
  for (const file of files.filter((name) => name.endsWith('.md'))) {
    const released = git('show', `${PREVIOUS_RELEASE}:${file}`)
    const [sections, present] = [sectionsOf(released), anchorsOf(read(file))]
    for (const anchor of anchorsOf(released)) {
      const [section, text] = [sections.get(anchor), forwardedText(file, anchor)]
      if (!present.has(anchor)) lost.push(`${file}#${anchor} is gone`)
      else if (text === null && hasMoved(read(file))) lost.push(`${file}#${anchor} leads nowhere`)
      else if (text !== null && section && !hasMoved(released) && shareKept(section, text) < 0.5)
        lost.push(`${file}#${anchor} leads to another text`)
    }
  }
  assert.deepEqual(lost, [])
})

/** The two ways in which a message cites a section of the manual: the page's path with an anchor, or a heading in quotes before the path. */
const CITATION = `("[^"]+" (in|of) )?\\bdocs/[a-z/-]+\\.md(#[a-z0-9_-]+)?`
const CITING = ['src', 'ansible', 'charts', 'examples', 'packaging', 'scripts', 'bench', '.github', ':!*.test.ts']

for (const [whose, commit] of Object.entries({ 'the sources': [], 'the last release': [PREVIOUS_RELEASE] }))
  test(`every page and heading that the messages and examples of ${whose} cite exists`, () => {
    const citations = lines(git('grep', '-hoIE', CITATION, ...commit, '--', ...CITING))
    assert.ok(citations.length > 50, `only ${citations.length} citations were found`)
    const broken = citations.filter((citation) => {
      const [, title, file = '', anchor] = /^(?:"(.+)" \w+ )?([^#]+)#?(.*)$/.exec(citation) ?? []
      if (title) return !sectionsOf(read(file)).has(anchorOf(title))
      return !existsSync(file) || (anchor && !anchorsOf(read(file)).has(anchor))
    })
    assert.deepEqual(broken, [])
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
