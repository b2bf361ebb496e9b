import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { citations, citedByTitle, numberedHeadings, type Specification, sectionsOf, testTitles } from './sections.ts'

const root = process.cwd()
const PAGES = readdirSync(join(root, 'docs/spec'))
  .filter((name) => name !== 'README.md')
  .map((name) => name.replace(/\.md$/, ''))

function headings(page: string): readonly string[] {
  return numberedHeadings(readFileSync(join(root, 'docs/spec', `${page}.md`), 'utf8'))
}

/** Sections that no test can name, and why. */
const LEFT_OUT: Readonly<Record<Specification, Readonly<Record<string, string>>>> = {
  ha: {
    '1.1': 'vocabulary',
    '1.7': 'describes the form of the decision',
    '22': 'traces of what other sections say',
    '23': 'invariants, which the simulator checks after each step',
    '24.21': 'a fault of Patroni; the better way is tested in the section where it belongs',
  },
  postgres: {
    '11.1': 'a program for Amazon EC2 that is not part of this package',
    '11.2': 'a program for WAL-E that is not part of this package',
    '11.3': 'a client for Barman that is not part of this package',
  },
}

/** The smallest parts that have numbers; a chapter without sections is one itself. */
function sections(specification: Specification): readonly string[] {
  const all = headings(specification)
  return all.filter((number) => !all.some((other) => other.startsWith(`${number}.`)))
}

function namedSections(): Readonly<Record<Specification, ReadonlySet<string>>> {
  const named = { ha: new Set<string>(), postgres: new Set<string>() }
  for (const folder of ['src', 'test']) {
    for (const name of readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })) {
      if (!name.endsWith('.ts') || name.startsWith('repository/')) continue
      const file = join(folder, name)
      for (const title of testTitles(readFileSync(join(root, file), 'utf8'))) {
        for (const found of sectionsOf(file, title))
          for (const section of found.sections) named[found.specification].add(section)
      }
    }
  }
  return named
}

const named = namedSections()

for (const specification of ['ha', 'postgres'] as const) {
  test(`every section of ${specification}.md is named by a test, or left out for a reason`, () => {
    const missing = sections(specification).filter(
      (section) => !named[specification].has(section) && !(section in LEFT_OUT[specification]),
    )
    assert.deepEqual(missing, [])
  })

  test(`no section of ${specification}.md is left out although a test names it, and tests name none that does not exist`, () => {
    const known = new Set(sections(specification))
    assert.deepEqual(
      Object.keys(LEFT_OUT[specification]).filter(
        (section) => named[specification].has(section) || !known.has(section),
      ),
      [],
    )
    const chapters = new Set(headings(specification).filter((number) => !number.includes('.')))
    // In a chapter without sections the second number is that of a paragraph or of a line.
    const inChapter = (section: string): boolean => known.has(section.split('.')[0] ?? '')
    const unknown = [...named[specification]].filter(
      (section) => !known.has(section) && !chapters.has(section) && !inChapter(section),
    )
    assert.deepEqual(unknown, [])
  })
}

test('every section of docs/spec/ that comments and titles of tests cite exists', () => {
  const known = new Set(PAGES.flatMap((page) => headings(page).map((number) => `${page}.md ${number}`)))
  const unknown: string[] = []
  let count = 0
  const look = (file: string, pages: readonly string[], section: string): void => {
    count += 1
    if (!pages.some((page) => known.has(`${page}.md ${section}`)))
      unknown.push(`${file}: ${pages.join(' or ')} ${section}`)
  }
  for (const folder of ['src', 'test', 'bench', 'fence']) {
    for (const name of readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })) {
      if (!/\.(?:ts|c|h)$/.test(name) || name.startsWith('repository/')) continue
      const file = join(folder, name)
      const source = readFileSync(join(root, file), 'utf8')
      for (const { page, section } of citations(file, source, PAGES)) look(file, [page], section)
      for (const title of name.endsWith('.test.ts') ? testTitles(source) : []) {
        const cited = citedByTitle(file, title)
        for (const section of cited?.sections ?? []) look(file, cited?.pages ?? [], section)
      }
    }
  }
  assert.ok(count > 0)
  assert.deepEqual(unknown, [])
})

test('citations are read as people write them', () => {
  const at = (file: string, source: string): unknown =>
    citations(file, source, ['ha', 'dcs']).map(({ page, section }) => `${page} ${section}`)
  assert.deepEqual(at('src/a.ts', '/** A rule (spec ha.md 6.3, rows 5 to 7; dcs.md 1.3 to 1.5). */'), [
    'ha 6.3',
    'dcs 1.3',
    'dcs 1.4',
    'dcs 1.5',
  ])
  assert.deepEqual(at('src/a.ts', '/**\n * A rule (spec ha.md\n * 6.3).\n */'), ['ha 6.3'])
  assert.deepEqual(at('src/ha/a.ts', '// As spec 6.3 says.'), ['ha 6.3'])
  assert.deepEqual(at('src/api/a.ts', '// PostgreSQL 15, other.md 3'), [])
  const said = citedByTitle('src/api/a.test.ts', '6.1 and 6.3 a check')
  assert.deepEqual(said, { pages: ['rest-api'], sections: ['6.1', '6.3'] })
  assert.equal(citedByTitle('src/api/a.test.ts', 'a check of 3.1'), null)
  assert.deepEqual(numberedHeadings('# 1 title\n## 1. One\n### 1.1 A\n## Appendix\n### 2.10 B'), ['1', '1.1', '2.10'])
})

test('titles are read as people write them', () => {
  const at = (file: string, title: string): unknown => sectionsOf(file, title)
  assert.deepEqual(at('src/ha/a.test.ts', '6.3 the old primary'), [{ specification: 'ha', sections: ['6.3'] }])
  assert.deepEqual(at('src/postgres/a.test.ts', '6.3 to 6.5 a rewind'), [
    { specification: 'postgres', sections: ['6.3', '6.4', '6.5'] },
  ])
  assert.deepEqual(at('src/postgres/a.test.ts', '1.7, 1.9 and 9.1 the two'), [
    { specification: 'postgres', sections: ['1.7', '1.9', '9.1'] },
  ])
  assert.deepEqual(at('test/acceptance/a.test.ts', '18.3, postgres 7.9 slots'), [
    { specification: 'ha', sections: ['18.3'] },
    { specification: 'postgres', sections: ['7.9'] },
  ])
  assert.deepEqual(at('src/config/a.test.ts', 'postgres 2.15 the cache'), [
    { specification: 'postgres', sections: ['2.15'] },
  ])
  assert.deepEqual(at('test/acceptance/a.test.ts', '19 the primary'), [{ specification: 'ha', sections: ['19'] }])
  assert.deepEqual(at('src/api/a.test.ts', '13.2 a section of another specification'), [])
  assert.deepEqual(at('test/acceptance/a.test.ts', 'a test of three members'), [])
  const source = "test('1 one', () => {})\ntold(\n  `2 two ${x}`, async () => {})\nconst c = { title: \"3 it's\" }"
  assert.deepEqual(testTitles(source), ['1 one', '2 two ${x}', "3 it's"])
})
