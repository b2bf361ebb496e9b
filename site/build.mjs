// Builds the site: node site/build.mjs [--checkout DIR] [--out DIR] [--base /PATH/]
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { build } from 'vitepress'
import { brokenLinks } from './links.mjs'
import { pageText } from './page-text.mjs'
import { documentsOf, sidebarOf, sitePath } from './pages.mjs'
import { sourceAddress } from './repository.mjs'

const SITE = dirname(fileURLToPath(import.meta.url))
const DIST = join(SITE, 'dist')
const { values } = parseArgs({
  options: {
    checkout: { type: 'string', default: dirname(SITE) },
    out: { type: 'string', default: DIST },
    base: { type: 'string', default: '/' },
  },
})
const [checkout, out] = [resolve(values.checkout), resolve(values.out)]
const base = join('/', values.base, '/')
// An `--out` folder that has files is refused, because VitePress would delete them before it builds.
if (out !== DIST && existsSync(out) && readdirSync(out).length > 0) {
  process.stderr.write(`--out: ${out} is not empty\n`)
  process.exit(2)
}
const source = sourceAddress(checkout, process.env)
if (!source) process.stderr.write('The repository has no known address, so links to source files become plain text.\n')

// Pages are compiled into modules that import Vue, so they have to lie below this folder's node_modules.
mkdirSync(join(SITE, '.build'), { recursive: true })
const work = mkdtempSync(join(SITE, '.build/'))
try {
  const sidebar = sidebarOf(readFileSync(join(checkout, 'docs/README.md'), 'utf8'))
  for (const path of documentsOf(checkout)) {
    const copy = join(work, 'pages', sitePath(path))
    cpSync(join(checkout, path), copy)
    if (path.endsWith('.md')) writeFileSync(copy, pageText(path, readFileSync(copy, 'utf8'), sidebar[0].items))
  }
  // VitePress takes its settings only from .vitepress/config.mjs, which reads this.
  process.env.MATRIARCH_SITE = JSON.stringify({ checkout, work, out, base, source, sidebar })
  await build(SITE)
} finally {
  rmSync(work, { recursive: true })
}

const broken = brokenLinks(out, base)
for (const line of broken) process.stderr.write(`broken link in ${line}\n`)
process.exitCode = broken.length === 0 ? 0 : 1
