import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { chromium } from 'playwright-core'
import { DYNAMIC, KEYS } from '../../src/config/keys/all.ts'
import { isState } from '../../src/config/stored-state.ts'
import { BASE, buildSite, scratchFolder } from './build.ts'

/** A small checkout whose only page has this text. */
function checkoutWith(t: TestContext, page: string): string {
  const checkout = scratchFolder(t)
  const files = {
    'packaging/documents.json': '["README.md", "docs"]',
    'README.md': '# Home',
    'docs/README.md': '# Manual\n\n## Incidents\n\n- [The page](troubleshooting.md): start here\n',
    'docs/troubleshooting.md': page,
    'src/main.ts': '',
  }
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(checkout, path)), { recursive: true })
    writeFileSync(join(checkout, path), text)
  }
  return checkout
}

const builtPage = (out: string): string => readFileSync(join(out, 'docs/troubleshooting.html'), 'utf8')

test('a link to a missing page, file or heading fails the build, which names each', (t) => {
  const links = '[a](gone.md) [b](../src/gone.ts) [c](README.md#gone) [d](#gone) [e](README.md#incidents) [f](../src)'
  const out = scratchFolder(t)
  const { status, stderr } = buildSite(checkoutWith(t, `# Page\n\n${links}`), out)
  assert.equal(status, 1, stderr)
  assert.deepEqual(stderr.match(/(?<=^broken link in docs\/troubleshooting.md: ).*/gm), [
    './gone.html: no such page or file',
    '../src/gone.ts: no such page or file',
    `${BASE}docs/#gone: no such heading`,
    '#gone: no such heading',
  ])
  // This checkout has no git remote, so a link to a source file is rendered as plain text.
  assert.match(builtPage(out), /<\/a> f<\/p>/)
})

test('the built site gives headings the same anchors as GitHub, shows braces as plain text, and links source files to the git remote without its credentials', (t) => {
  const headings = ['1. Check', 'When `pg_wal` is full', "Zalando's operator (v1.2)", 'Limits', 'Limits']
  const text = `${headings.map((heading) => `## ${heading}\n\n`).join('')}[a](../src/main.ts#L1) \`{{ b }}\` {c}`
  const [checkout, out] = [checkoutWith(t, text), scratchFolder(t)]
  execFileSync('git', ['init', '--quiet', checkout])
  execFileSync('git', ['-C', checkout, 'remote', 'add', 'origin', 'https://ann:token@git.example/db/matriarch.git'])
  const { status, stderr } = buildSite(checkout, out)
  assert.equal(status, 0, stderr)
  const page = builtPage(out)
  assert.deepEqual(page.match(/(?<=<h2 id=")[^"]+/g), [
    '1-check',
    'when-pg_wal-is-full',
    'zalandos-operator-v12',
    'limits',
    'limits-1',
  ])
  assert.ok(page.includes('href="https://git.example/db/matriarch/blob/HEAD/src/main.ts#L1"'))
  assert.ok(page.includes('<code>{{ b }}</code> {c}'))
})

test('consecutive blocks for several platforms become tabs, and a single one stays as it is', (t) => {
  const block = (text: string): string => `\`\`\`sh\n${text}\n\`\`\`\n\n`
  const blocks = [
    block('# On a host\none'),
    block('# With Ansible, later\ntwo'),
    'Or:\n\n',
    block('# On Kubernetes\nthree'),
  ]
  const out = scratchFolder(t)
  const { status, stderr } = buildSite(checkoutWith(t, `# Page\n\n${blocks.join('')}`), out)
  assert.equal(status, 0, stderr)
  const page = builtPage(out)
  assert.deepEqual(page.match(/(?<=<label data-title=")[^"]+/g), ['On a host', 'With Ansible'])
  assert.deepEqual(page.match(/(?<=>)# [^<]+/g), ['# With Ansible, later', '# On Kubernetes'])
})

test('the manual builds as a site with a landing page and tabs, its search finds a problem code, a setting and a task, and its pages fit the width of a phone', async (t) => {
  const out = scratchFolder(t)
  const github = { GITHUB_SERVER_URL: 'https://git.example', GITHUB_REPOSITORY: 'db/matriarch', GITHUB_SHA: 'abc' }
  const { status, stderr } = buildSite('.', out, github)
  assert.equal(status, 0, stderr)
  assert.match(
    readFileSync(join(out, 'docs/monitoring.html'), 'utf8'),
    /href="https:\/\/git.example\/db\/matriarch\/blob\/abc\/examples\/monitoring\/alerts.yml"/,
  )

  const executablePath = execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim()
  const browser = await chromium.launch({ executablePath, args: ['--disable-dev-shm-usage'] })
  t.after(() => browser.close())
  const page = await browser.newPage({ viewport: { width: 360, height: 740 } })
  page.setDefaultTimeout(120_000)
  // Requests to this address are answered from the built files, and all others are refused, so the browser never uses the network.
  const root = `http://127.0.0.1${BASE}`
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))
  await page.route('**', (route) => {
    const url = route.request().url()
    const path = join(out, url.slice(root.length))
    if (url.startsWith(root) && existsSync(path)) return route.fulfill({ path })
    errors.push(`not on the site: ${url}`)
    return route.abort()
  })

  await page.goto(`${root}index.html`, { waitUntil: 'networkidle' })
  await page.getByRole('columnheader', { name: 'Its price' }).waitFor()
  await page.locator('.VPHero').getByRole('link', { name: 'Quick start' }).waitFor()
  await page.getByRole('button', { name: 'Search' }).click()
  await page.getByRole('searchbox').fill('wraparound_near')
  await page.locator(`.results li:first-child a.result[href="${BASE}docs/problems.html#wraparound_near"]`).waitFor()
  for (const setting of ['ttl', 'member_slots_ttl', 'restapi.allowlist']) {
    await page.getByRole('searchbox').fill(setting)
    await page
      .locator(`.results li:nth-child(-n+3) a.result[href="${BASE}docs/configuration.html#${setting}"]`)
      .waitFor()
  }
  await page.getByRole('searchbox').fill('recover deleted rows')
  await page.locator(`.results li:first-child a.result[href^="${BASE}docs/backups.html#"]`).click()
  await page.getByRole('heading', { name: /^Backups and point-in-time recovery/ }).waitFor()
  await page.getByRole('button', { name: 'Menu' }).click()
  await page.getByRole('heading', { name: 'Incidents' }).click()
  await page.locator('.VPSidebar').getByRole('link', { name: 'Disaster recovery' }).click()
  await page.getByRole('heading', { name: /^Most hosts are lost/ }).waitFor()

  await page.goto(`${root}docs/operations.html`, { waitUntil: 'networkidle' })
  const tabs = page.locator('.vp-code-group').first()
  assert.match(await tabs.locator('pre:visible').innerText(), /^matriarchctl switchover/)
  await tabs.getByText('On Kubernetes').click()
  assert.match(await tabs.locator('pre:visible').innerText(), /^kubectl matriarch promote/)

  for (const name of ['index', 'docs/troubleshooting', 'docs/backups', 'docs/configuration']) {
    await page.goto(`${root}${name}.html`, { waitUntil: 'networkidle' })
    assert.equal(await page.evaluate('document.documentElement.scrollWidth'), 360, name)
  }
  assert.deepEqual(errors, [])

  const sidebar = /<aside class="VPSidebar[^]*?<\/aside>/.exec(builtPage(out))?.[0] ?? ''
  const pages = readdirSync('docs').filter((name) => name.endsWith('.md') && name !== 'README.md')
  assert.deepEqual(
    pages.filter((name) => !sidebar.includes(`href="${BASE}docs/${name.replace(/md$/, 'html')}"`)),
    [],
  )
  assert.doesNotMatch(sidebar, /development\/|CONTRIBUTING/)
  assert.ok(readFileSync(join(out, 'docs/index.html'), 'utf8').includes(`href="${BASE}docs/development/"`))

  const ids = readFileSync(join(out, 'docs/configuration.html'), 'utf8').match(/(?<=<h\d id=")[^"]+/g) ?? []
  assert.equal(new Set(ids).size, ids.length)
  const anchors = new Set<string>(ids)
  const settings = KEYS.map(({ path }) => path.replace(`${DYNAMIC}.`, '')).filter((path) => !isState(path.split('.')))
  // The keys of etcd, and libpq's keys of the three users, are described once.
  const spellings = (path: string): readonly string[] => [
    path.replace(/[<>]/g, '').replace(/^etcd\./, 'etcd3.'),
    path.replace(/(?<=^postgresql\.authentication\.)\w+/, 'user'),
  ]
  assert.deepEqual(
    settings.filter((path) => !spellings(path).some((id) => anchors.has(id))),
    [],
  )
})
