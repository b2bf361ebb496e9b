// Which files of a checkout are on the site, and where. The site keeps the layout of the checkout, so relative links stay valid.
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'

/** @returns the pages and images that the packages ship as documents, relative to the checkout */
export function documentsOf(checkout) {
  const entries = JSON.parse(readFileSync(join(checkout, 'packaging/documents.json'), 'utf8'))
  const isShipped = (path) =>
    !entries.findLast((entry) => `${path}/`.startsWith(`${entry.replace(/^!/, '')}/`)).startsWith('!')
  const below = (path) =>
    statSync(join(checkout, path)).isDirectory()
      ? readdirSync(join(checkout, path)).flatMap((name) => below(`${path}/${name}`))
      : [path]
  const files = entries.filter((entry) => !entry.startsWith('!')).flatMap(below)
  return new Set(files.filter((path) => /\.(md|png|svg)$/.test(path) && isShipped(path)))
}

/** A README is the index of its folder, as on GitHub. */
export const sitePath = (path) => path.replace(/(^|\/)README\.md$/, '$1index.md')
export const checkoutPath = (path) => path.replace(/(^|\/)index\.md$/, '$1README.md')

/** Each `##` heading of the manual's index is a group, and the first link of each list item is a page. */
export function sidebarOf(index) {
  const [, ...sections] = index.split(/^## /m)
  return sections.map((section) => ({
    text: section.slice(0, section.indexOf('\n')),
    collapsed: true,
    items: [...section.matchAll(/^- .*?\[([^\]]+)\]\(([^)]+)\)/gm)].map(([, text, link]) => ({
      text: text.replaceAll('`', ''),
      link: sitePath(join('/docs', link)).replace(/index\.md$/, ''),
    })),
  }))
}
