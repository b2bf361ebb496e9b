import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { checkoutPath, sitePath } from './pages.mjs'

const EXTERNAL = /^([a-z][a-z+.-]*:|\/\/)/i

/**
 * A markdown-it plugin for links to files that are not pages of the site, such as source files. It points them at the repository's web address, or
 * makes them plain text if that address is unknown. A link to a missing file stays as it is, so that `brokenLinks` finds it.
 */
export function rewriteLinks(markdown, { checkout, documents, source }) {
  markdown.core.ruler.push('checkout-links', ({ tokens, env }) => {
    const inline = tokens.flatMap(({ children }) => children ?? [])
    for (const [index, link] of inline.entries()) {
      const href = link.type === 'link_open' ? link.attrGet('href') : ''
      const [, path, hash] = /^([^#]*)(.*)$/.exec(href)
      if (path === '' || EXTERNAL.test(path)) continue
      const target = join(dirname(checkoutPath(env.relativePath)), decodeURI(path))
      if (documents.has(target) && target.endsWith('.md')) link.attrSet('href', `/${sitePath(target)}${hash}`)
      else if (target.startsWith('..') || !existsSync(join(checkout, target))) continue
      else if (source) link.attrSet('href', `${source}/${encodeURI(target)}${hash}`)
      else for (const token of [link, inline.slice(index).find(({ type }) => type === 'link_close')]) hide(token)
    }
  })
}

const hide = (token) => Object.assign(token, { type: 'text', content: '', nesting: 0 })

/** Checks the built pages, with their sidebar, because they are what readers get. @returns one line for each broken link */
export function brokenLinks(folder, base) {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.html'))
  const pages = new Map(names.map((name) => [name, readFileSync(join(folder, name), 'utf8')]))
  const broken = []
  for (const [name, html] of pages) {
    for (const [, href] of html.matchAll(/<a\s[^>]*?href="([^"]*)"/g)) {
      if (EXTERNAL.test(href)) continue
      const { pathname, hash } = new URL(href, `file://${base}${name}`)
      const path = decodeURI(pathname).replace(/\/$/, '/index.html')
      const target = path.startsWith(base) ? pages.get(path.slice(base.length)) : undefined
      const page = checkoutPath(name.replace(/html$/, 'md'))
      if (target === undefined) broken.push(`${page}: ${href}: no such page or file`)
      else if (hash !== '' && !target.includes(` id="${decodeURIComponent(hash.slice(1))}"`))
        broken.push(`${page}: ${href}: no such heading`)
    }
  }
  return [...new Set(broken)]
}
