import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, normalize } from 'node:path'
import { test } from 'node:test'
import { parse } from 'yaml'
import { readOptions } from '../../src/agent/adopt/options.ts'
import { readArguments as readAgentArguments } from '../../src/agent/arguments.ts'
import { readInitOptions } from '../../src/agent/init/options.ts'
import { readObserveOptions } from '../../src/agent/observe.ts'
import { TASKS } from '../../src/cluster/background-tasks.ts'
import { flag, text } from '../../src/ctl/cli/command.ts'
import { parseOptions, readArguments } from '../../src/ctl/cli/parse.ts'
import { COMMANDS } from '../../src/ctl/commands.ts'
import { anchorsOf } from './anchors.ts'

const below = (folder: string): readonly string[] =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
const TEXTS = ['README.md', 'CONTRIBUTING.md', ...below('docs')].filter((file) => file.endsWith('.md'))
const read = (file: string): string => readFileSync(file, 'utf8')

/** The addresses that RFC 5737 reserves for documentation, and local ones. An example that uses only these reaches no real host when it is run. */
const OURS = /^(127\.|0\.0\.0\.0$|192\.0\.2\.|198\.51\.100\.|203\.0\.113\.)/

test('addresses in documents, examples and comments are reserved for documentation, or are local', () => {
  const sources = below('src').filter((file) => file.endsWith('.ts') && !/\.test\.ts$|\/testing\//.test(file))
  const files = [...TEXTS, 'docs/openapi.yaml', ...below('examples'), ...sources]
  const found = files.flatMap((file) =>
    [...read(file).matchAll(/(?<![\d.])\d{1,3}(?:\.\d{1,3}){3}(?![\d.])/g)]
      .filter(([address]) => !OURS.test(address))
      .map(([address]) => `${file}: ${address}`),
  )
  assert.deepEqual(found, [])
})

const pagesIn = (paths: readonly string[]): readonly string[] =>
  paths
    .flatMap((path) => (statSync(path, { throwIfNoEntry: false })?.isDirectory() ? below(path) : [path]))
    .filter((file) => file.endsWith('.md'))

function relativeLinks(file: string): readonly { file: string; target: string; heading: string | undefined }[] {
  const prose = read(file).replace(/`[^`\n]*`/g, '')
  return [...prose.matchAll(/\]\((?![a-z]+:)([^)\s]+)\)/g)].map(([, link = '']) => {
    const [path = '', heading] = link.split('#')
    return { file, target: path === '' ? file : normalize(join(dirname(file), path)), heading }
  })
}

/** The documents that the .deb, the .rpm and the tarball contain. */
const PACKAGED = JSON.parse(read('packaging/documents.json')) as readonly string[]
const { files: PACKED_BY_NPM } = JSON.parse(read('package.json')) as { readonly files: readonly string[] }

test('every relative link in the documents leads to a file, and to a heading that it has', () => {
  const broken = pagesIn(PACKAGED)
    .flatMap(relativeLinks)
    .filter(({ target, heading }) => !existsSync(target) || (heading && !anchorsOf(read(target)).has(heading)))
  assert.deepEqual(broken, [])
})

for (const [name, paths] of Object.entries({ 'the npm package': PACKED_BY_NPM, 'the system packages': PACKAGED }))
  test(`no relative link leads out of ${name}`, () => {
    const isPacked = (path: string): boolean =>
      paths.findLast((entry) => `${path}/`.startsWith(`${entry.replace(/^!/, '')}/`))?.startsWith('!') === false
    const links = pagesIn(paths).filter(isPacked).flatMap(relativeLinks)
    assert.ok(links.length > 100, `only ${links.length} links were found`)
    assert.deepEqual(
      links.filter(({ target }) => !isPacked(target)),
      [],
    )
  })

test('each index links to every page beside it', () => {
  const unlisted = ['docs', 'docs/development'].flatMap((folder) => {
    const index = join(folder, 'README.md')
    const listed = [index, ...relativeLinks(index).map(({ target }) => target)]
    return TEXTS.filter((page) => dirname(page) === folder && !listed.includes(page))
  })
  assert.deepEqual(unlisted, [])
})

test('every file that docs/development/guarantees.md cites exists and contains the quoted text', () => {
  const cited = [...read('docs/development/guarantees.md').matchAll(/^\| `(\S+\.ts)` \| "(.+)" \|$/gm)]
  assert.ok(cited.length > 15, `only ${cited.length} tests were found`)
  assert.deepEqual(
    cited.filter(([, file = '', quote = '']) => !existsSync(file) || !read(file).includes(quote)).map(([row]) => row),
    [],
  )
})

/** The fenced code blocks of a file that are marked with this language. */
function blocks(file: string, language: string): readonly string[] {
  const all = [...read(file).matchAll(/^( *)```(\w*)\n([^]*?)^ *```$/gm)]
  return all
    .filter(([, , found]) => found === language)
    .map(([, indent = '', , code = '']) => code.replaceAll(new RegExp(`^${indent}`, 'gm'), ''))
}

const GLOBAL = {
  configFile: text('--config-file, -c', ''),
  dcsUrl: text('--dcs-url, --dcs, -d', ''),
  observer: text('--observer', ''),
  strict: flag('--strict', ''),
}
/** Errors that are tolerated for a command quoted within a sentence, which is allowed to leave out required arguments. */
const UNFINISHED = /^Missing argument|requires an argument|^no command $/

/** @returns the error that our programs would report for this command line, or `null` if they accept it */
async function objection(program: string, words: readonly string[]): Promise<string | null> {
  if (program === 'matriarch' && words[0] === 'adopt') {
    const read = readOptions(words.slice(1))
    return typeof read === 'string' ? read : null
  }
  if (program === 'matriarch' && words[0] === 'observe') {
    const read = readObserveOptions(words.slice(1))
    return typeof read === 'string' ? read : null
  }
  if (program === 'matriarch' && words[0] === 'init' && words.length > 1) {
    const read = readInitOptions(words.slice(1))
    return typeof read === 'string' ? read : null
  }
  if (program === 'matriarch') {
    const parsed = ['raft-controller', 'router', 'operator'].includes(words[0] ?? '') ? '' : readAgentArguments(words)
    return typeof parsed === 'string' && parsed !== '' ? parsed : null
  }
  try {
    const [name = '', ...rest] = parseOptions(GLOBAL, words, true).operands
    const entry = COMMANDS[name]
    if (!entry) return `no command ${name}`
    const { default: command } = await entry.load()
    readArguments(command.arguments, parseOptions(command.options, rest, false).operands)
    return null
  } catch (error) {
    return error instanceof Error ? error.message : String(error)
  }
}

test('commands in the documents are accepted by our programs', async () => {
  const wrong: string[] = []
  let count = 0
  for (const file of TEXTS.filter((name) => !name.startsWith('docs/development/'))) {
    const commands = [...blocks(file, ''), ...blocks(file, 'sh')].join('\n').replaceAll('\\\n', ' ')
    const inText = [...read(file).matchAll(/`((?:matriarchctl|matriarch) [^`\n]+)`/g)].map(([, line]) => line)
    for (const [i, line] of [...commands.split('\n'), ...inText].entries()) {
      const isWhole = i < commands.split('\n').length
      const [, program = '', rest] =
        /^\s*(?:\$ )?(?:sudo (?:-u \w+ )?)?(?:\S*\/)?(matriarchctl|matriarch) ([^#|>;&]*)/.exec(line ?? '') ?? []
      if (rest === undefined) continue
      count += 1
      const words = [...rest.matchAll(/"([^"]*)"|'([^']*)'|(\S+)/g)].map(([, a, b, c]) => a ?? b ?? c ?? '')
      const problem = await objection(program, words)
      if (problem !== null && (isWhole || !UNFINISHED.test(problem))) wrong.push(`${file}: ${line?.trim()}: ${problem}`)
    }
  }
  assert.ok(count > 20, `only ${count} commands were found`)
  assert.deepEqual(wrong, [])
})

test('every sh block in the documents passes bash -n, and every yaml block can be parsed', () => {
  for (const file of TEXTS) {
    for (const script of blocks(file, 'sh')) {
      const { status, stderr } = spawnSync('bash', ['-n'], { input: script, encoding: 'utf8' })
      assert.equal(status, 0, `${file}: ${stderr}`)
    }
    for (const document of blocks(file, 'yaml')) assert.doesNotThrow(() => parse(document), `${file}: ${document}`)
  }
})

const hasSystemd = spawnSync('systemd-analyze', ['--version']).status === 0

for (const name of ['matriarch.service', 'matriarch-router.service', 'matriarch-observe.service'])
  test(`systemd finds no fault in examples/${name}`, {
    skip: hasSystemd ? false : 'systemd-analyze is not installed',
  }, (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'matriarch-unit-'))
    t.after(() => rmSync(folder, { recursive: true }))
    const unit = join(folder, name)
    // The agent is not installed at that path here, and systemd-analyze would report a missing executable.
    writeFileSync(unit, read(`examples/${name}`).replace('/usr/local/bin/matriarch', '/bin/true'))
    const { status, stderr } = spawnSync('systemd-analyze', ['verify', '--man=no', unit], { encoding: 'utf8' })
    assert.deepEqual([status, stderr.split('\n').filter((line) => line.includes(name))], [0, []])
  })

test('docs/development/architecture.md names every background task of the agent', () => {
  const page = read('docs/development/architecture.md')
  assert.deepEqual(
    Object.keys(TASKS).filter((name) => !page.includes(`\`${name}\``)),
    [],
  )
})
