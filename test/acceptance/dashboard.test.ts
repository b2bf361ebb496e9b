import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { type Browser, chromium, type Page } from 'playwright-core'
import { Cluster } from '../harness/cluster.ts'
import type { Member } from '../harness/member.ts'
import { story, withLogs } from '../support/story.ts'

const LIMIT_MS = 60_000
const PHONE = { width: 360, height: 740 }
const OPERATOR = { username: 'operator', password: 'ümlaut:42' }

const program = ['chromium', 'chromium-browser', 'google-chrome'].find(
  (name) => spawnSync(name, ['--version']).status === 0,
)
const skip = program === undefined ? 'there is no Chromium here' : false

let browser: Browser
let cluster: Cluster

before(async () => {
  if (program === undefined) return
  const executablePath = spawnSync('which', [program], { encoding: 'utf8' }).stdout.trim()
  browser = await chromium.launch({ executablePath, args: ['--no-sandbox', '--disable-dev-shm-usage'] })
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'shown',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 10, loopWait: 2, retryTimeout: 3 },
    store: 'raft',
    purpose: 'dashboard',
  })
  for (const { config } of cluster.members)
    config['restapi'] = { ...(config['restapi'] as object), authentication: OPERATOR }
  await cluster.bootstrap(LIMIT_MS).catch((error: unknown) => assert.fail(withLogs(error, cluster)))
})

after(async () => {
  await browser?.close()
  await cluster?.destroy()
})

/** A page on which everything that went wrong is written down. */
async function opened(url: string, mistakes: string[]): Promise<Page> {
  const page = await browser.newPage({ viewport: PHONE, colorScheme: 'dark' })
  page.setDefaultTimeout(LIMIT_MS)
  page.on('pageerror', (error) => mistakes.push(error.message))
  page.on('console', (message) => {
    if (/Content.Security.Policy/.test(message.text())) mistakes.push(message.text())
  })
  await page.goto(url)
  return page
}

const verdict = (page: Page, word: string) => page.getByRole('status').getByText(word, { exact: true }).waitFor()

async function isAsWideAsThePhone(page: Page): Promise<boolean> {
  return page.evaluate('document.documentElement.scrollWidth <= innerWidth')
}

const shown = (title: string, tell: () => Promise<void>): void => {
  if (skip) test(title, { skip }, () => {})
  else story(title, () => cluster, tell)
}

shown('names and texts with markup in them are text', async () => {
  const bad = '<img src=x onerror="document.title=1">'
  const member = {
    name: bad,
    role: bad,
    state: bad,
    answers: true,
    isLeader: true,
    slots: [{ name: bad, isActive: true }],
  }
  const state = {
    at: Date.now(),
    teller: bad,
    scope: bad,
    verdict: { code: 'writable', sentence: bad },
    problems: [{ severity: 'error', member: bad, text: bad, todo: bad, command: bad }],
    members: [member],
  }
  const mistakes: string[] = []
  const page = await browser.newPage({ viewport: PHONE })
  page.on('pageerror', (error) => mistakes.push(error.message))
  const html = gunzipSync(readFileSync('dist/dashboard.html.gz')).toString()
  await page.route('**/*', (route) => {
    const { pathname } = new URL(route.request().url())
    if (pathname === '/dashboard') return route.fulfill({ contentType: 'text/html', body: html })
    return pathname === '/dashboard/state' ? route.fulfill({ json: state }) : route.abort()
  })
  await page.goto('http://127.0.0.1:1/dashboard')
  await verdict(page, 'WRITABLE')
  assert.equal(await page.locator('img').count(), 0)
  assert.ok((await page.getByText(bad).count()) >= 6)
  assert.deepEqual([mistakes, await isAsWideAsThePhone(page)], [[], true])
  await page.close()
})

shown('a switchover with the keyboard alone, on a phone', async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  const next = cluster.members.find((member) => member !== leader) as Member
  const mistakes: string[] = []
  const page = await opened(`${next.apiUrl}/dashboard`, mistakes)
  await verdict(page, 'WRITABLE')
  assert.ok(await isAsWideAsThePhone(page))
  await tabTo(page, `Actions for ${next.name}`)
  await page.keyboard.press('Enter')
  await tabTo(page, `Make ${next.name} the leader`)
  await page.keyboard.press('Enter')
  await page.getByRole('dialog').getByText('matriarchctl switchover shown').waitFor()
  await tabTo(page, `Make ${next.name} the leader`)
  await page.keyboard.press('Enter')
  await page.getByLabel('User name').waitFor()
  await tabTo(page, 'User name')
  await page.keyboard.type(OPERATOR.username)
  await page.keyboard.press('Tab')
  await page.keyboard.type(OPERATOR.password)
  await page.keyboard.press('Enter')
  await page.getByRole('alert').getByText('Successfully switched over').waitFor()
  await page.getByLabel('Can clients write?').getByText(`${next.name} leads`).waitFor()
  await page.keyboard.press('Escape')
  await page.getByRole('dialog').waitFor({ state: 'detached' })
  assert.deepEqual(mistakes, [])
  await page.close()
})

shown('who waits for whom is shown to those who know the password, and queries stay text', async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  await leader.sql('CREATE TABLE wanted (id int)')
  const bad = '<img src=x onerror=alert(1)>'
  const held = leader.sql(`DO $$BEGIN LOCK TABLE wanted; PERFORM pg_sleep(100); END$$ -- ${bad}`).catch(() => null)
  const mistakes: string[] = []
  const page = await opened(`${leader.apiUrl}/dashboard`, mistakes)
  await page.getByText('Host and sessions').click()
  await page.getByLabel('User name').fill(OPERATOR.username)
  await page.getByLabel('Password').fill(OPERATOR.password)
  await page.keyboard.press('Enter')
  await page.getByText(bad).waitFor()
  const waiting = leader.sql('DROP TABLE wanted').catch(() => null)
  await page.getByText('holds up 1').waitFor()
  await page.getByText(/^waits for \d+ \(Lock: relation\)/).waitFor()
  assert.deepEqual([mistakes, await page.locator('img').count(), await isAsWideAsThePhone(page)], [[], 0, true])
  await page.close()
  await leader.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE 'DO $$BEGIN LOCK%'")
  await Promise.all([held, waiting])
})

shown('whoever watches sees the failover, though the host that showed the page is the one that is lost', async () => {
  const lost = await cluster.healthy(LIMIT_MS)
  const mistakes: string[] = []
  const page = await opened(`${lost.apiUrl}/dashboard`, mistakes)
  await verdict(page, 'WRITABLE')
  await lost.killHost()
  await page.waitForURL((url) => url.origin !== lost.apiUrl)
  await verdict(page, 'WRITABLE')
  await page.getByText(new RegExp(`${lost.name}: has not answered`)).waitFor()
  await page
    .getByText(new RegExp(`^Failover at .*: ${lost.name} -> n`))
    .first()
    .waitFor()
  assert.deepEqual(mistakes, [])
  await page.close()
  await lost.start()
})

/** Presses Tab until this has the focus. */
async function tabTo(page: Page, name: string): Promise<void> {
  for (let presses = 0; presses < 100; presses += 1) {
    const focused = await page.evaluate(
      '(() => { const e = document.activeElement; return e?.getAttribute("aria-label") ?? (e?.labels?.[0] ?? e)?.textContent.trim() })()',
    )
    if (focused === name) return
    await page.keyboard.press('Tab')
  }
  assert.fail(`Tab does not lead to "${name}"`)
}
