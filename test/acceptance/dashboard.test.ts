import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import type { Browser, Page } from 'playwright-core'
import { Cluster } from '../harness/cluster.ts'
import type { Member } from '../harness/member.ts'
import { story, withLogs } from '../support/story.ts'
import { launchBrowser, skip } from './browser.ts'

const LIMIT_MS = 60_000
const PHONE = { width: 360, height: 740 }
const OPERATOR = { username: 'operator', password: 'ümlaut:42' }

let browser: Browser
let cluster: Cluster

before(async () => {
  if (skip) return
  browser = await launchBrowser()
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

/** Opens a page, and records its errors in `mistakes`. */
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

shown(
  'HTML in member names, states and problem texts is shown as plain text, and does not make the page wider than a phone',
  async () => {
    const bad = '<img src=x onerror="document.title=1">'
    const member = {
      name: bad,
      role: bad,
      state: bad,
      answers: true,
      isLeader: true,
      hasPage: true,
      isStreaming: true,
      upstream: `${bad}:5432`,
      stalls: [bad],
      work: [{ operation: bad, step: bad, amount: { doneBytes: 1e9, totalBytes: 4e9 }, bytesPerSecond: 1e8 }],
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
    const sample = { at: state.at, ms: 2000, walBytes: 8e6, isPrimary: true, lag: [{ member: bad, bytes: 3e6 }] }
    const mistakes: string[] = []
    const page = await browser.newPage({ viewport: PHONE })
    page.on('pageerror', (error) => mistakes.push(error.message))
    const html = gunzipSync(readFileSync('dist/dashboard.html.gz')).toString()
    await page.route('**/*', (route) => {
      const { pathname } = new URL(route.request().url())
      if (pathname === '/dashboard') return route.fulfill({ contentType: 'text/html', body: html })
      if (pathname === '/dashboard/history') return route.fulfill({ json: { samples: [sample] } })
      return pathname === '/dashboard/state' ? route.fulfill({ json: state }) : route.abort()
    })
    await page.goto('http://127.0.0.1:1/dashboard')
    await verdict(page, 'WRITABLE')
    await page.getByRole('figure', { name: 'Replication lag' }).getByText(`${bad} last 3.0 MB, peak 3.0 MB`).waitFor()
    await page.getByRole('figure', { name: 'WAL rate' }).getByText('last 4.0 MB/s').waitFor()
    await page.getByText('1.0 GB of 4.0 GB (25%), 100 MB/s, 30 s left').waitFor()
    assert.equal(await page.locator('img').count(), 0)
    assert.ok((await page.getByText(bad).count()) >= 6)
    assert.deepEqual([mistakes, await isAsWideAsThePhone(page)], [[], true])
    await page.close()
  },
)

shown(
  'a switchover can be made from the dashboard with the keyboard alone, on a screen of the size of a phone',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const next = cluster.members.find((member) => member !== leader) as Member
    const mistakes: string[] = []
    const page = await opened(`${next.apiUrl}/dashboard`, mistakes)
    await verdict(page, 'WRITABLE')
    assert.ok(await isAsWideAsThePhone(page))
    // The page offers the switchover only once a poll of the members has found that this member could take over.
    await page.getByText(`Switch over to ${next.name}`, { exact: true }).first().waitFor({ state: 'attached' })
    await tabTo(page, `Actions for ${next.name}`)
    await page.keyboard.press('Enter')
    await tabTo(page, `Switch over to ${next.name}`)
    await page.keyboard.press('Enter')
    await page.getByRole('dialog').getByText('matriarchctl switchover shown').waitFor()
    await tabTo(page, `Switch over to ${next.name}`)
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
  },
)

shown(
  'after a login the dashboard shows which session blocks which, shows HTML in a query as plain text, and marks a query that is cut',
  async () => {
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
    const waiting = leader.sql(`DROP TABLE wanted -- ${'long '.repeat(100)}end`).catch(() => null)
    await page.getByText('blocks 1').waitFor()
    await page.getByText(/^waits for \d+ \(Lock: relation\)/).waitFor()
    await page.getByText(/^DROP TABLE wanted -- long .*…$/).waitFor()
    const rest = await page.getByText('The agent has cut this query').locator('code').innerText()
    assert.match(JSON.stringify(await leader.sql(rest)), /long end/)
    assert.deepEqual([mistakes, await page.locator('img').count(), await isAsWideAsThePhone(page)], [[], 0, true])
    await page.close()
    await leader.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE 'DO $$BEGIN LOCK%'")
    await Promise.all([held, waiting])
  },
)

shown(
  'when replay is paused on a replica, the topology diagram and the plot of replication lag show its lag',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const slow = cluster.members.find((member) => member !== leader) as Member
    const mistakes: string[] = []
    const page = await opened(`${slow.apiUrl}/dashboard`, mistakes)
    await slow.sql('SELECT pg_wal_replay_pause()')
    await leader.sql("CREATE TABLE bulk AS SELECT repeat('x', 1000) FROM generate_series(1, 4000)")
    const replicas = page.getByRole('list', { name: `Replicas of ${leader.name}` }).getByRole('listitem')
    await replicas
      .filter({ hasText: slow.name })
      .filter({ hasText: /async ?lag [\d.]+ MB/ })
      .waitFor()
    await page
      .getByRole('figure', { name: 'Replication lag' })
      .getByText(new RegExp(`${slow.name} last [\\d.]+ MB`))
      .waitFor()
    await page
      .getByRole('figure', { name: 'WAL rate' })
      .getByText(/peak [\d.]+ [kM]B\/s/)
      .waitFor()
    assert.deepEqual([mistakes, await replicas.count(), await isAsWideAsThePhone(page)], [[], 2, true])
    await page.close()
    await slow.sql('SELECT pg_wal_replay_resume()')
    await cluster.healthy(LIMIT_MS)
  },
)

shown('an open page shows the failover, even if the lost host is the one that served the page', async () => {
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
  await page.getByRole('group', { name: lost.name }).getByText('unreachable').waitFor()
  const lane = page.getByRole('img', { name: new RegExp(`^${lost.name}: .*leader [\\d:]+ to .*, down `) })
  const shareDown = async (): Promise<number> =>
    ((await lane.locator('.down').last().boundingBox())?.width ?? 0) / PHONE.width
  await page.getByRole('button', { name: '24 h' }).click()
  assert.ok((await shareDown()) < 0.02)
  await page
    .getByRole('button', { name: /Failover at/ })
    .last()
    .click()
  assert.ok((await shareDown()) > 0.05, 'the outage is visible after zooming to it')
  assert.deepEqual([mistakes, await isAsWideAsThePhone(page)], [[], true])
  await page.close()
  await lost.start()
})

/** Presses Tab until the element with this name has the focus. */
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
