// Builds the pages of GET /dashboard and of kubectl matriarch ui. Each is one self-contained, compressed document.
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { rolldown } from 'rolldown'

/** The page may be opened over a mobile connection. */
const COMPRESSED_MAX = 46 * 1024

export const PAGES = [
  { file: 'dist/dashboard.html.gz', entry: 'main.tsx', styles: ['page.css', 'charts.css'] },
  {
    file: 'dist/kubectl-ui.html.gz',
    entry: 'kubectl/main.tsx',
    styles: ['page.css', 'charts.css', 'kubectl/form.css'],
  },
]

/**
 * @param root of the checkout
 * @returns the compressed document, and the paths of the modules in it
 */
export async function buildPage(root, { entry, styles }) {
  const folder = join(root, 'src/dashboard')
  const bundle = await rolldown({
    input: join(folder, entry),
    platform: 'browser',
    cwd: root,
    // Otherwise the page gets the tables of every module that one of its imports imports, such as all settings and problems.
    treeshake: {
      moduleSideEffects: (id) => id.startsWith(folder) || id.includes('/node_modules/'),
      propertyReadSideEffects: false,
    },
    tsconfig: join(folder, 'tsconfig.json'),
  })
  const { output } = await bundle.generate({ format: 'iife', minify: true, codeSplitting: false })
  await bundle.close()
  const [{ code, moduleIds }] = output
  // The script must not contain the closing tag of its own element.
  const script = code.trim().replaceAll('</script', '<\\/script')
  const style = styles
    .map((name) => readFileSync(join(folder, name), 'utf8'))
    .join('')
    .replaceAll(/\/\*.*?\*\//gs, '')
    .replaceAll(/\s+/g, ' ')
    .replaceAll(/ ?([{};]) ?|([:,]) /g, '$1$2')
    .replaceAll(';}', '}')
    .trim()
  const policy = [
    "default-src 'none'",
    `script-src ${hashOf(script)}`,
    `style-src ${hashOf(style)}`,
    'img-src data:',
    'connect-src http: https:',
    "base-uri 'none'",
    "form-action 'none'",
  ].join('; ')
  const document = `<!doctype html><html lang="en"><head><meta charset="utf-8"><meta http-equiv="Content-Security-Policy" content="${policy}"><meta name="viewport" content="width=device-width"><link rel="icon" href="data:,"><title>Matriarch</title><style>${style}</style></head><body><main><noscript>This page needs JavaScript. In a terminal: matriarchctl status</noscript></main><script>${script}</script></body></html>`
  const bytes = gzipSync(document, { level: 9 })
  if (bytes.length > COMPRESSED_MAX)
    throw new Error(`the page has ${bytes.length} bytes compressed, more than ${COMPRESSED_MAX}`)
  return { bytes, modules: moduleIds }
}

function hashOf(text) {
  return `'sha256-${createHash('sha256').update(text).digest('base64')}'`
}
