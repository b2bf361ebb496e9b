// The Markdown of the checkout is written to be read as it is. These steps add what only a site can show.

/** @param firstSteps the links that the landing page offers as buttons */
export function pageText(path, text, firstSteps) {
  if (path === 'README.md') return asLandingPage(text, firstSteps)
  return withTabs(['docs/configuration.md', 'docs/crds.md'].includes(path) ? withSettingEntries(text) : text)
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

/** Each setting of a table gets a heading with its whole name, because links and the search lead only to headings. */
function withSettingEntries(text) {
  const taken = new Set()
  let section = ''
  return text.replace(/^#+ (.*)$|^\| (?:Key|Setting) \|.*\n(?:\|.*\n)+/gm, (found, title) => {
    if (title !== undefined) {
      // A chapter that is named like a key lists the keys below it.
      section = /^[a-z][\w.]*$/.test(title) ? `${title}.` : ''
      return found
    }
    const [head, , ...rows] = found.trimEnd().split('\n').map(cellsOf)
    const entries = rows.flatMap((cells) => {
      const names = cells[0].replaceAll('`', '').split(', ')
      return names.map((name, i) => {
        // A few keys exist both in the dynamic configuration, which comes first, and in the file.
        const plain = `${section}${name}`.replace(/[<>]/g, '')
        const id = taken.has(plain) ? `${plain}-1` : plain
        taken.add(id)
        const columns = head.map((label, column) => [label, cells[column]]).slice(1)
        return entry(
          id,
          `${section}${name}`,
          columns.map(([label, cell]) => [label, label === 'Variable' ? cell.split(', ')[i] : cell]),
        )
      })
    })
    return entries.join('\n')
  })
}

function entry(id, name, columns) {
  const { Meaning: meaning = '', ...facts } = Object.fromEntries(columns)
  const shown = Object.entries(facts).flatMap(([label, value]) => (value ? `${label}: ${value}` : []))
  const title = name.replaceAll('<', '&lt;').replaceAll('>', '&gt;')
  const link = `<a class="header-anchor" href="#${id}" aria-label="Link to this setting"></a>`
  return `<h4 id="${id}" class="setting" tabindex="-1">${title} ${link}</h4>\n\n${shown.join(' · ')}\n\n${meaning}\n`
}
