// Says on what code a result rests. The product is everything that is built or shipped, except documents. A test is its file, the helpers that it
// imports, and the data files beside those.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'

const PRODUCT = [
  'ansible',
  'bin',
  'charts',
  'examples',
  'extension',
  'fence',
  'packaging',
  'src',
  'package.json',
  'package-lock.json',
  'tsconfig.json',
  ...['build.mjs', 'launch.sh', 'notices.mjs', 'page.mjs', 'prepare.sh'].map((name) => `scripts/${name}`),
  ...['**/*.md', '**/*.test.ts', '**/testing/**'].map((pattern) => `:(exclude,glob)${pattern}`),
]
/** Results of benchmarks are documents, whatever their format. */
const DOCUMENTS = [':(glob)**/*.md', 'bench/results']
const CODE = /\.(ts|tsx|mjs)$/
/** Matches imports, and also the paths of the programs that a test starts with `new URL`. */
const RELATIVE_PATH = /'(\.\.?\/[^'\s]+)'/g
const DIGITS = 12

export class Fingerprints {
  readonly product: string
  /** The last commit that changed the product. A `+` follows it if the product has uncommitted changes. */
  readonly commit: string
  readonly #root: string
  /** The files that are neither product nor document. */
  readonly #others: ReadonlySet<string>
  readonly #texts = new Map<string, Buffer>()

  constructor(root: string) {
    this.#root = root
    const product = this.#files(PRODUCT)
    const known = new Set([...product, ...this.#files(DOCUMENTS)])
    this.#others = new Set(this.#files([]).filter((file) => !known.has(file)))
    this.product = this.#hash(product, '')
    const isChanged = this.#git('status', '--porcelain', '--', ...PRODUCT) !== ''
    this.commit = this.#git('log', '-1', '--format=%H', '--', ...PRODUCT).slice(0, 8) + (isChanged ? '+' : '')
  }

  /** @param variant the options that change what the test runs on */
  ofTest(file: string, variant: string): string {
    const modules = new Set([file])
    for (const module of modules)
      for (const [, path = ''] of this.#read(module).toString().matchAll(RELATIVE_PATH)) {
        const found = join(dirname(module), path)
        if (this.#others.has(found)) modules.add(found)
      }
    const folders = [...new Set([...modules].map(dirname))].filter((folder) => folder.startsWith('test/'))
    const isBeside = (other: string): boolean => folders.some((folder) => other.startsWith(`${folder}/`))
    const data = [...this.#others].filter((other) => !CODE.test(other) && isBeside(other))
    return this.#hash([...modules, ...data], variant)
  }

  #files(paths: readonly string[]): string[] {
    const listed = this.#git('ls-files', '-z', '--cached', '--others', '--exclude-standard', '--', ...paths)
    // The list also has deleted files, and links to folders.
    return listed.split('\0').filter((file) => statSync(join(this.#root, file), { throwIfNoEntry: false })?.isFile())
  }

  #hash(files: readonly string[], salt: string): string {
    const hash = createHash('sha256').update(salt)
    for (const file of new Set(files.toSorted())) hash.update(`\0${file}\0`).update(this.#read(file))
    return hash.digest('hex').slice(0, DIGITS)
  }

  #read(file: string): Buffer {
    const text = this.#texts.get(file) ?? readFileSync(join(this.#root, file))
    this.#texts.set(file, text)
    return text
  }

  #git(...args: readonly string[]): string {
    return execFileSync('git', args, { cwd: this.#root, encoding: 'utf8', maxBuffer: Number.POSITIVE_INFINITY })
  }
}
