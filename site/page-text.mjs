// The Markdown of the checkout is written to be read as it is. These steps add what only a site can show.

/** @param firstSteps the links that the landing page offers as buttons */
export function pageText(path, text, firstSteps) {
  if (path === 'README.md') return asLandingPage(text, firstSteps)
  return withTabs(/^docs\/(configuration|crds|metrics)\.md$/.test(path) ? withEntries(text) : text)
}

/** The README's title and first paragraph become the banner, and the rest follows it. */
function asLandingPage(readme, firstSteps) {
  const [title, tagline, ...rest] = readme.split('\n\n')
  const actions = firstSteps.map((step, i) => ({ ...step, theme: i === 0 ? 'brand' : 'alt' }))
  const hero = { name: title.replace(/^# /, ''), text: 'High availability for PostgreSQL', tagline, actions }
  return `---\n${JSON.stringify({ layout: 'home', hero })}\n---\n\n${rest.join('\n\n')}`
}

const PLATFORM = '# (On a host|With Ansible|On Kubernetes)'
const BLOCK = `^\`\`\`\\w*\\n${PLATFORM}.*\\n(?:(?!\`\`\`).*\\n)*\`\`\`$\\n*`

/** Consecutive code blocks whose first lines name a platform become tabs. A comment that says no more than its tab is dropped. */
function withTabs(text) {
  return text.replace(new RegExp(`(?:${BLOCK}){2,}`, 'gm'), (blocks) => {
    const tabs = blocks.replace(
      new RegExp(`^\`\`\`(\\w*)\\n(${PLATFORM}(.*)\\n)`, 'gm'),
      (_, language, comment, platform, remark) => `\`\`\`${language || 'text'} [${platform}]\n${remark && comment}`,
    )
    return `::: code-group\n\n${tabs.trimEnd()}\n\n:::\n\n`
  })
}

const cellsOf = (row) =>
  row
    .split(/(?<!\\)\|/)
    .slice(1, -1)
    .map((cell) => cell.trim().replaceAll('\\|', '|'))

/** Each setting, field or metric of a table gets a heading, because links and the search lead only to headings. */
function withEntries(text) {
  const taken = new Set(text.match(/(?<=^#+ ).*/gm))
  // A few keys exist both in the dynamic configuration, which comes first, and in the file.
  const freeId = (name) => {
    const plain = name.replace(/[<>[\]]/g, '')
    const id = taken.has(plain) ? `${plain}-1` : plain
    taken.add(id)
    return id
  }
  let chapter = ''
  return text.replace(/^#+ (.*)$|^\| (?:Key|Setting|Field|Metric) \|.*\n(?:\|.*\n)+/gm, (found, title) => {
    chapter = title ?? chapter
    if (title !== undefined) return found
    const [[kind, ...labels], , ...rows] = found.trimEnd().split('\n').map(cellsOf)
    // A chapter that is named like a key lists the keys below it. Several CRDs have fields of the same name.
    const section = kind === 'Key' && !chapter.includes(' ') ? `${chapter}.` : ''
    const scope = kind === 'Field' ? `${chapter}.` : section
    const entries = rows.flatMap(([names, ...cells]) =>
      names
        .replaceAll('`', '')
        .split(', ')
        .map((name, i) => {
          const columns = Object.fromEntries(labels.map((label, column) => [label, cells[column]]))
          return entry(freeId(scope + name), section + name, { ...columns, Variable: columns.Variable?.split(', ')[i] })
        }),
    )
    return entries.join('\n')
  })
}

function entry(id, name, { Meaning: meaning, Notes: notes, ...facts }) {
  const shown = Object.entries(facts).flatMap(([label, value]) => (value ? `${label}: ${value}` : []))
  const title = name.replaceAll('<', '&lt;').replaceAll('>', '&gt;')
  const link = `<a class="header-anchor" href="#${id}" aria-label="Link to this entry"></a>`
  const heading = `<h4 id="${id}" class="entry" tabindex="-1">${title} ${link}</h4>`
  return `${heading}\n\n${shown.join(' · ')}\n\n${meaning ?? notes ?? ''}\n`
}
