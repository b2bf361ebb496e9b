import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

interface Source {
  readonly path: string
  readonly text: string
}

/** Two Markdown tables that list the rules, the purpose of each, and the files with its code and its tests. */
export function rulesReference(): string {
  const sources = ['src/ha', 'src/agent', 'test/acceptance'].flatMap(sourcesIn)
  // The test of the messages is left out, because it names every rule but exercises none.
  const tests = sources.filter(({ path }) => path.endsWith('.test.ts') && path !== 'src/ha/messages.test.ts')
  const elections = tests.filter(({ path }) => path.startsWith(LEADERSHIP))
  const code = sources.filter(({ path }) => path.startsWith('src/') && !path.includes('test'))
  const leadership = code.filter(({ path }) => path.startsWith(LEADERSHIP)).flatMap(leadershipRules)
  return [
    '## Who becomes leader',
    '',
    '| Rule | What goes wrong without it | File | Test |',
    '|---|---|---|---|',
    ...leadership.map(({ name, prevents, path }) =>
      row([name, prevents, sourcePath(path), places(elections, `'${name}'`)]),
    ),
    '',
    '## How a cycle ends',
    '',
    '| Situation | Log line | Rule, as in the journal | File | Test |',
    '|---|---|---|---|---|',
    ...cycleResults().map(({ situation, line, id }) => {
      const files = code.filter(({ path }) => path !== MESSAGES)
      return row([situation, line, `\`${id}\``, places(files, `'${id}'`), places(tests, `'${id}'`, longestPiece(line))])
    }),
    '',
  ].join('\n')
}

const LEADERSHIP = 'src/ha/leadership/'
const MESSAGES = 'src/ha/messages.ts'

function sourcesIn(folder: string): readonly Source[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .toSorted()
    .map((name) => ({ path: join(folder, name), text: readFileSync(join(folder, name), 'utf8') }))
}

function leadershipRules({ path, text }: Source) {
  const rules = text.matchAll(/\bname: '([^']+)',\n(?: *\/\/[^\n]*\n)*\s+prevents:\s+(['"])(.*?)\2,\n/g)
  return [...rules].map(([, name = '', , prevents = '']) => ({ name, prevents, path }))
}

/** Reads from the source each log line with which a cycle can end. The comment above a group of lines there names their situation. */
function cycleResults() {
  const [, texts = ''] = /const TEXTS = \{\n(.*?)\n\} as const/s.exec(readFileSync(MESSAGES, 'utf8')) ?? []
  const found: { readonly situation: string; readonly id: string; readonly line: string }[] = []
  let situation = 'any'
  const entry = /\/\/ ([^\n]*)|^ {2}'?([\w-]+)'?: \([^)]*\) =>\s+(['`])(.*?)\3,$/gms
  for (const [, heading, id, , line = ''] of texts.matchAll(entry)) {
    if (id === undefined) situation = heading ?? situation
    else found.push({ situation, id, line: line.replace(/\$\{(?:\w+\()?(\w+)\)?\}/g, '<$1>') })
  }
  return found
}

/** The longest fixed text between the values of a log line. A test of the line probably contains it. */
function longestPiece(line: string): string {
  return line.split(/<\w+>/).reduce((longest, piece) => (piece.length > longest.length ? piece : longest))
}

/** Lists the first two files that contain one of these texts. Two are enough as a starting point for a reader of the reference. */
function places(sources: readonly Source[], ...texts: readonly string[]): string {
  const found = sources
    .filter((source) => texts.some((text) => source.text.includes(text)))
    .map(({ path }) => sourcePath(path))
  return found.slice(0, 2).join(', ')
}

/** The path is no link, because the packages contain this page but not the sources. */
function sourcePath(path: string): string {
  return `\`${path}\``
}

function row(cells: readonly string[]): string {
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|').replaceAll('<', '&lt;')).join(' | ')} |`
}
