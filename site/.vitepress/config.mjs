import { join } from 'node:path'
import { slug } from 'github-slugger'
import { rewriteLinks } from '../links.mjs'
import { documentsOf } from '../pages.mjs'

const { checkout, work, out, base, source, sidebar } = JSON.parse(process.env.MATRIARCH_SITE)

/** A search for a task should find the manual before release notes, measurements and developers' pages. */
const isSearched = (path) => !/^(bench|docs\/(development|spec))\/|^(CHANGELOG|CONTRIBUTING)\.md$/.test(path)

export default {
  title: 'Matriarch',
  description: 'High availability for PostgreSQL',
  base,
  srcDir: join(work, 'pages'),
  cacheDir: join(work, 'cache'),
  outDir: out,
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  // build.mjs checks the links, and their anchors too.
  ignoreDeadLinks: true,
  markdown: {
    anchor: { slugify: (heading) => slug(heading) },
    // Braces are plain text on GitHub. Here they would be attributes, or Vue expressions.
    attrs: { disable: true },
    config(markdown) {
      markdown.use(rewriteLinks, { checkout, documents: documentsOf(checkout), source })
      for (const name of ['text', 'code_inline']) {
        const render = markdown.renderer.rules[name]
        markdown.renderer.rules[name] = (...args) => render(...args).replaceAll('{{', '&#123;&#123;')
      }
    },
  },
  // The search index is one large chunk, which is loaded only when the search opens.
  vite: { build: { chunkSizeWarningLimit: 2000 } },
  themeConfig: {
    nav: [
      { text: 'Manual', link: '/docs/' },
      { text: 'Troubleshooting', link: '/docs/troubleshooting' },
    ],
    sidebar,
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        // The name of a setting or a problem code is one word, with its underscores.
        miniSearch: { options: { tokenize: (text) => text.split(/[^\p{L}\p{N}_]+/u) } },
        _render: (text, env, markdown) => (isSearched(env.relativePath) ? markdown.render(text, env) : ''),
      },
    },
  },
}
