const TITLE = /(?:\b(?:test|told|story)\(\s*|\btitle:\s*)(['"`])((?:\\.|(?!\1).)*)\1/gs

/** @returns the titles of the tests in one file, including those from a table of cases that a loop turns into tests */
export function testTitles(source: string): readonly string[] {
  return [...source.matchAll(TITLE)].map((match) => match[2] ?? '')
}

const NUMBER = String.raw`\d+(?:\.\d+)?`
const LIST = `${NUMBER}(?:(?:, | and | to )(?:and )?${NUMBER})*`

/** @returns the numbers in the headings of a chapter: `2`, `2.1`, `2.2`, ... */
export function numberedHeadings(markdown: string): readonly string[] {
  return [...markdown.matchAll(new RegExp(`^##+ (${NUMBER})[. ]`, 'gm'))].map((match) => match[1] ?? '')
}

export interface Citation {
  /** `dcs` for docs/spec/dcs.md. */
  readonly page: string
  readonly section: string
}

/**
 * The sections that a source cites: `spec dcs.md 2.6`, `dcs.md 1.3 to 1.9`, `spec 2.8` in a folder that has a page of its own.
 * @param pages names of the pages, without `.md`
 */
export function citations(file: string, source: string, pages: readonly string[]): readonly Citation[] {
  // A citation may go on in the next line of its comment.
  const text = source.replaceAll(/\n\s*(?:\*|\/\/) ?/g, ' ')
  const pattern = new RegExp(`(?:\\b(${pages.join('|')})\\.md|\\bspec) (${LIST})`, 'g')
  return [...text.matchAll(pattern)].flatMap(([, named, numbers = '']) => {
    const page = named ?? home(file)?.[0]
    return page === undefined ? [] : expanded(numbers).map((section) => ({ page, section }))
  })
}

const COMMENT = /(?:^|\s)\/\/.*$|^\s*(?:\/\*|\*).*$/gm
/** A name that follows `/`, `*` or `:` is part of an absolute path, a pattern or a URL, and no file of the repository. */
const FILE_NAME = /(?<![\w./*:-])(?:\.\.?\/)*([\w-][\w./-]*\.(?:md|tsx?|mjs|c|sh))(?![\w-]|\.\w)/g

/** @returns the documents and source files that comments name, each as the end of its path, such as `core/writers.ts` */
export function citedFiles(source: string): readonly string[] {
  const comments = source.match(COMMENT) ?? []
  return comments.flatMap((comment) => [...comment.matchAll(FILE_NAME)].map(([, name = '']) => name))
}

/** Maps a folder to the spec pages that its tests mean when a title begins with a section number. */
const HOME: Readonly<Record<string, readonly string[]>> = {
  'src/api/': ['rest-api'],
  'src/config/': ['configuration'],
  'src/ctl/': ['ctl'],
  'src/postgres/': ['postgres'],
  'src/dcs/': ['dcs', 'stores'],
}

/**
 * @returns the section numbers with which a test title begins, and the spec pages that may have those sections, or `null` if the title cites no spec
 * page
 */
export function citedByTitle(
  file: string,
  title: string,
): { readonly pages: readonly string[]; readonly sections: readonly string[] } | null {
  const [, named, numbers] = new RegExp(`^(?:(postgres) )?(${LIST}) `).exec(title) ?? []
  const pages = named === undefined ? home(file) : [named]
  return pages === undefined || numbers === undefined ? null : { pages, sections: expanded(numbers) }
}

function home(file: string): readonly string[] | undefined {
  return Object.entries(HOME).find(([folder]) => file.startsWith(folder))?.[1]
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

/** Expands a range of sections of one chapter, without its start: `1.3` to `1.5` gives `1.4` and `1.5`. */
function between(from: string, to: string): readonly string[] {
  const [chapter, first] = from.split('.').map(Number)
  const [same, last] = to.split('.').map(Number)
  if (chapter !== same || first === undefined || last === undefined) return [to]
  return Array.from({ length: Math.max(0, last - first) }, (_, i) => `${chapter}.${first + i + 1}`)
}
