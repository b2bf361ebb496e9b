/** The two chapters of docs/spec/ each section of which has a test that names it. */
export type Specification = 'ha' | 'postgres'

/** Files in which a bare number at the head of a title means a section of ha.md, or of postgres.md. */
const HOME: Readonly<Record<Specification, readonly string[]>> = {
  ha: ['src/ha/', 'src/agent/', 'src/fence/', 'src/peers/', 'test/simulation/', 'test/acceptance/'],
  postgres: ['src/postgres/'],
}

const TITLE = /(?:\b(?:test|told|story)\(\s*|\btitle:\s*)(['"`])((?:\\.|(?!\1).)*)\1/gs

/** @returns the titles of the tests in one file, also those of cases that a loop makes tests of */
export function testTitles(source: string): readonly string[] {
  return [...source.matchAll(TITLE)].map((match) => match[2] ?? '')
}

const NUMBER = String.raw`\d+(?:\.\d+)?`
const LIST = `${NUMBER}(?:(?:, | and | to )(?:and )?${NUMBER})*`
const HEAD = new RegExp(`^(?:(ha|postgres)(?:[.]md)? )?(${LIST})(?![\\d.])`)

/** @returns the numbers in the headings of a chapter: `2`, `2.1`, `2.2`, ... */
export function numberedHeadings(markdown: string): readonly string[] {
  return [...markdown.matchAll(new RegExp(`^##+ (${NUMBER})[. ]`, 'gm'))].map((match) => match[1] ?? '')
}

export interface Citation {
  /** `ha` for docs/spec/ha.md. */
  readonly page: string
  readonly section: string
}

/**
 * The sections that a source cites: `spec ha.md 6.3`, `dcs.md 1.3 to 1.9`, `spec 2.8` in a folder that has a page of its own.
 * @param pages names of the pages, without `.md`
 */
export function citations(file: string, source: string, pages: readonly string[]): readonly Citation[] {
  // A citation may go on in the next line of its comment.
  const text = source.replaceAll(/\n\s*(?:\*|\/\/) ?/g, ' ')
  const pattern = new RegExp(`(?:\\b(${pages.join('|')})\\.md|\\bspec) (${LIST})`, 'g')
  return [...text.matchAll(pattern)].flatMap(([, named, numbers = '']) => {
    const page = named ?? home(file)
    return page === null ? [] : expanded(numbers).map((section) => ({ page, section }))
  })
}

/** Pages that a bare number at the head of a title means in the tests of a folder, beside HOME. */
const TITLED: Readonly<Record<string, readonly string[]>> = {
  'src/api/': ['rest-api'],
  'src/config/': ['configuration'],
  'src/ctl/': ['ctl'],
  'src/dcs/': ['dcs', 'stores'],
}

/** @returns the numbers at the head of a title, and the pages of which one has them; `null` where they mean no page */
export function citedByTitle(
  file: string,
  title: string,
): { readonly pages: readonly string[]; readonly sections: readonly string[] } | null {
  const pages = Object.entries(TITLED).find(([folder]) => file.startsWith(folder))?.[1]
  const numbers = new RegExp(`^(${LIST}) `).exec(title)?.[1]
  return pages === undefined || numbers === undefined ? null : { pages, sections: expanded(numbers) }
}

export interface Named {
  readonly specification: Specification
  readonly sections: readonly string[]
}

/**
 * The sections that a title names at its head: `6.3 the old primary`, `postgres 2.8 and 2.9 settings`, `1.7 to 1.9 ...`,
 * `18.3, postgres 7.9 slots`. Empty where it names none, or those of another specification.
 */
export function sectionsOf(file: string, title: string): readonly Named[] {
  const found: Named[] = []
  let rest = title
  for (;;) {
    const [head, named, numbers = ''] = HEAD.exec(rest) ?? []
    const specification = (named as Specification | undefined) ?? (found.length === 0 ? home(file) : null)
    if (head === undefined || specification === null) return found
    found.push({ specification, sections: expanded(numbers) })
    rest = rest.slice(head.length).replace(/^, (?=ha|postgres)/, '')
  }
}

function home(file: string): Specification | null {
  for (const name of ['ha', 'postgres'] as const) if (HOME[name].some((folder) => file.startsWith(folder))) return name
  return null
}

function expanded(numbers: string): readonly string[] {
  const sections: string[] = []
  for (const [, word = '', number = ''] of numbers.matchAll(new RegExp(`(^|, and |, | and | to )(${NUMBER})`, 'g'))) {
    const last = sections.at(-1)
    if (word === ' to ' && last !== undefined) sections.push(...between(last, number))
    else sections.push(number)
  }
  return sections
}

/** What comes after `from` up to `to` in one chapter. */
function between(from: string, to: string): readonly string[] {
  const [chapter, first] = from.split('.').map(Number)
  const [same, last] = to.split('.').map(Number)
  if (chapter !== same || first === undefined || last === undefined) return [to]
  return Array.from({ length: Math.max(0, last - first) }, (_, i) => `${chapter}.${first + i + 1}`)
}
