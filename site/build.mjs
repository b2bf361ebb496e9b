// Builds the site: node site/build.mjs [--checkout DIR] [--out DIR] [--base /PATH/]
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { build } from 'vitepress'
import { brokenLinks } from './links.mjs'
import { documentsOf, sitePath } from './pages.mjs'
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
  for (const path of documentsOf(checkout)) cpSync(join(checkout, path), join(work, 'pages', sitePath(path)))
  // VitePress takes its settings only from .vitepress/config.mjs, which reads this.
  process.env.MATRIARCH_SITE = JSON.stringify({ checkout, work, out, base, source })
  await build(SITE)
} finally {
  rmSync(work, { recursive: true })
}

const broken = brokenLinks(out, base)
for (const line of broken) process.stderr.write(`broken link in ${line}\n`)
process.exitCode = broken.length === 0 ? 0 : 1
