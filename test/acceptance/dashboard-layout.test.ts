/** Tests the dashboard page with fixed cluster states. It needs Chromium and `dist/`, but no cluster. */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { readFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import type { Browser, Page } from 'playwright-core'
import { fakeAgent, statusOf } from '../../src/api/testing/fake-agent.ts'
import { withServer } from '../../src/api/testing/wire.ts'
import { launchBrowser, skip } from './browser.ts'

let browser: Browser
before(async () => {
  if (!skip) browser = await launchBrowser()
})
after(() => browser?.close())

const member = (name: string, more: object = {}): object => ({
  name,
  address: '192.0.2.11:5432',
  role: 'quorum standby',
  state: 'streaming',
  answers: true,
  isStreaming: true,
  upstream: 'db1',
  timeline: 4,
  receivedBehind: 0,
  takeover: { can: true, words: 'could take over' },
  ...more,
})
const LEADER = member('db1', { role: 'leader', state: 'running', isLeader: true, upstream: null, takeover: null })

/** @param answers the documents that the member serves besides its state, by path */
async function opened(changes: object, width = 1280, answers: Readonly<Record<string, object>> = {}): Promise<Page> {
  const state = {
    at: Date.now(),
    teller: 'db1',
    scope: 'orders',
    lockOwner: 'db1',
    verdict: { code: 'writable', sentence: 'db1 leads, for 2 min.' },
    members: [LEADER, member('db2'), member('db3')],
    ...changes,
  }
  const page = await browser.newPage({ viewport: { width, height: 900 } })
  page.setDefaultTimeout(60_000)
  // The page's clock is stopped, so that a slow machine does not look like a silent member.
  await page.clock.setFixedTime(state.at)
  const html = gunzipSync(readFileSync('dist/dashboard.html.gz')).toString()
  await page.route('**/*', (route) => {
    const { pathname } = new URL(route.request().url())
    if (pathname === '/dashboard') return route.fulfill({ contentType: 'text/html', body: html })
    const json = pathname === '/dashboard/state' ? state : answers[pathname]
    return json ? route.fulfill({ json }) : route.abort()
  })
  await page.goto('http://127.0.0.1:1/dashboard')
  await page.getByRole('heading', { name: 'To do' }).waitFor()
  return page
}

const banner = (page: Page) => page.getByLabel('Can clients write?')

/** Returns the words of up to 16 letters that the layout has split across two lines. */
function brokenWords(page: Page): Promise<readonly string[]> {
  return page.evaluate(`(() => {
    const broken = []
    const texts = document.createTreeWalker(document.querySelector('main'), NodeFilter.SHOW_TEXT)
    while (texts.nextNode())
      for (const { 0: word, index } of texts.currentNode.data.matchAll(/(?<!\\S)\\w{2,16}(?=[,.:]?(\\s|$))/g)) {
        const range = new Range()
        range.setStart(texts.currentNode, index)
        range.setEnd(texts.currentNode, index + word.length)
        if (new Set([...range.getClientRects()].map(({ top }) => top)).size > 1) broken.push(word)
      }
    return broken
  })()`)
}

test('in an outage the remedies take the width of the page, name their host, and notes are folded', {
  skip,
}, async () => {
  const ways = [{ action: 'start_host', member: 'db2', text: 'Start it.', command: 'systemctl start x', loses: null }]
  const problems = [
    { severity: 'error', member: 'db2', text: 'it does not stream: FATAL: <img src=x>', ways },
    { severity: 'note', member: 'db3', text: 'a restart is pending' },
  ]
  const page = await opened({ problems, verdict: { code: 'commits-wait', sentence: 'db1 leads.' } })
  await page.getByText('on db2 systemctl start x').waitFor()
  await page.getByText('FATAL: <img src=x>').waitFor()
  assert.equal(await page.getByText('a restart is pending').isVisible(), false)
  await page.getByText('1 note can wait').click()
  await page.getByText('a restart is pending').waitFor()
  const [todo, whole] = [await page.getByLabel('To do').boundingBox(), await banner(page).boundingBox()]
  assert.equal(todo?.width, whole?.width)
  await page.close()
})

test('a healthy cluster has a green banner, and the page shows its routers and the age of its last backup', {
  skip,
}, async () => {
  const problems = [{ severity: 'note', member: 'db2', text: 'a restart is pending', todo: '' }]
  const page = await opened({ problems, routers: ['app1', 'app2'], backups: { lastMsAgo: 3 * 3_600_000 } })
  assert.equal(await banner(page).getAttribute('class'), 'verdict good')
  await page.getByText('Connected to db1: app1, app2').waitFor()
  await page.getByText('The last backup finished 3 h ago.').waitFor()
  await page.close()
})

test('when both replicas fail with the same error, the banner warns that no failover is possible, the error is listed once, and no word is split across lines', {
  skip,
}, async () => {
  const words = 'has not streamed from the leader, and is more than maximum_lag_on_failover behind. '.repeat(4)
  const broken = { state: 'unknown', role: 'uninitialized', takeover: { can: false, words } }
  const detail = 'FATAL: could not write lock file "postmaster.pid": No space left on device'
  const wording = { headline: 'PostgreSQL does not start', detail }
  const text = `${wording.headline}: ${detail}`
  const page = await opened({
    members: [LEADER, member('db2', broken), member('db3', broken)],
    problems: ['db2', 'db3'].map((name) => ({
      severity: 'error',
      member: name,
      text,
      wording,
      todo: 'Free up space.',
    })),
    forecasts: [{ host: 'db1', leaders: [], writes: 'stop' }],
  })
  assert.equal(await banner(page).getAttribute('class'), 'verdict degraded')
  await banner(page).getByText('If db1 is lost now, no failover restores writes.').waitFor()
  const headlines = await page.getByRole('region', { name: 'To do' }).locator('b').allTextContents()
  assert.deepEqual(headlines, ['✖ db2, db3: PostgreSQL does not start'])
  assert.deepEqual(await brokenWords(page), [])
  await page.close()
})

test('a cluster of one member has no green banner although it reports no problem, because it cannot fail over', {
  skip,
}, async () => {
  const forecasts = [{ host: 'db1', leaders: [], writes: 'stop' }]
  const page = await opened({ members: [LEADER], forecasts, lacksFailover: true })
  assert.equal(await banner(page).getAttribute('class'), 'verdict degraded')
  await banner(page).getByText('no failover restores writes. Add a server').waitFor()
  await page.close()
})

test('long names and long errors stay within the page, and markup in them is shown as text', { skip }, async () => {
  const long = `<img/src=x/onerror=alert(1)>${'x'.repeat(200)}`
  const odd = { state: long, upstream: long, takeover: { can: false, words: long } }
  const page = await opened({
    members: [LEADER, member(long, odd)],
    problems: [{ severity: 'error', member: long, text: `failed: ${long}`, todo: long, command: long }],
    routers: [long],
  })
  assert.equal(await page.locator('img').count(), 0)
  for (const width of [1280, 900, 800, 700, 360]) {
    await page.setViewportSize({ width, height: 900 })
    assert.ok(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'), `at ${width} pixels`)
  }
  await page.close()
})

test('the text of a problem is shown only after a login', { skip }, () =>
  withServer(
    { authentication: { username: 'admin', password: 'its own' } },
    async ({ port }) => {
      const page = await browser.newPage()
      page.setDefaultTimeout(30_000)
      const body = gunzipSync(readFileSync('dist/dashboard.html.gz')).toString()
      await page.route('**/dashboard', (route) => route.fulfill({ contentType: 'text/html', body }))
      await page.goto(`http://127.0.0.1:${port}/dashboard`)
      await page.getByText('Sign in to see error messages').click()
      assert.doesNotMatch(await page.content(), /s3cret/)
      await page.getByLabel('User name').fill('admin')
      await page.getByLabel('Password').fill('its own')
      await page.keyboard.press('Enter')
      await page.getByText('s3cret').first().waitFor()
      assert.equal(await page.getByText('Sign in to see error messages').count(), 0)
      await page.close()
    },
    fakeAgent(statusOf({ problems: [{ code: 'parameter_refused', text: 'PostgreSQL refuses s3cret' }] })),
  ),
)

const setHidden = (page: Page, isHidden: boolean) =>
  page.evaluate(`Object.defineProperty(document, 'hidden', { value: ${isHidden}, configurable: true })
    document.dispatchEvent(new Event('visibilitychange'))
    document.title + ' | ' + document.querySelector('.verdict strong').textContent`)

test('a hidden tab claims no verdict, and marks its data as old in the moment of its return', { skip }, async () => {
  const page = await opened({})
  assert.match(String(await setHidden(page, true)), /^orders \| /)
  await page.route('**/dashboard/state*', () => {})
  await page.clock.setFixedTime(Date.now() + 28_000)
  assert.equal(await setHidden(page, false), '? orders: NO CONTACT | ? NO CONTACT')
  await page.close()
})

test('a wrong password is named, the user name stays, and the focus stays in the dialog', { skip }, async () => {
  const page = await opened({ access: 'guarded' })
  const right = `Basic ${btoa('admin:right')}`
  await page.route('**/config', (route) =>
    route.fulfill(route.request().headers()['authorization'] === right ? { json: {} } : { status: 401 }),
  )
  const focused = () => page.evaluate('document.activeElement.name || document.activeElement.textContent')
  await page.getByRole('button', { name: 'Pause' }).click()
  const dialog = page.getByRole('dialog')
  for (const field of await dialog.getByLabel('to confirm').all()) await field.fill('orders')
  await dialog.getByRole('button', { name: 'Pause' }).click()
  await dialog.getByLabel('User name').waitFor()
  assert.deepEqual([await focused(), await dialog.getByText('Wrong user name').count()], ['username', 0])
  await page.keyboard.type('admin')
  await dialog.getByLabel('Password').fill('wrong')
  await page.keyboard.press('Enter')
  await dialog.getByText('Wrong user name or password. Nothing was changed.').waitFor()
  await dialog.getByLabel('Password').waitFor()
  assert.deepEqual([await focused(), await dialog.getByLabel('User name').inputValue()], ['password', 'admin'])
  await page.keyboard.type('right\n')
  await dialog.getByText('Done.').waitFor()
  assert.equal(await focused(), 'Close')
  await page.close()
})

test('a menu closes when it is left, and a running action cannot be cancelled but still shows its answer', {
  skip,
}, async () => {
  const page = await opened({ access: 'guarded', members: [LEADER, member('db2', { hasPage: true })] }, 375)
  const answers = new EventEmitter()
  await page.route(/restart/, async (route) => {
    await once(answers, 'due')
    await route.fulfill({ status: 503, body: 'restart failed' })
  })
  const restart = page.getByRole('row', { name: /db2/ }).getByRole('button', { name: 'Restart' })
  for (const leave of [() => page.keyboard.press('Escape'), () => page.locator('h1').click(), () => restart.click()]) {
    await page.getByLabel('Actions for db2').click()
    await restart.waitFor()
    await leave()
    assert.equal(await page.locator('.menu[open]').count(), 0)
  }
  const dialog = page.getByRole('dialog')
  for (const field of await dialog.getByLabel('to confirm').all()) await field.fill('db2')
  await dialog.getByRole('button', { name: 'Restart' }).click()
  await dialog.getByText('In progress').waitFor()
  await dialog.getByRole('button', { name: 'Close' }).click()
  await dialog.waitFor({ state: 'hidden' })
  answers.emit('due')
  await dialog.getByText('restart failed').waitFor()
  await page.close()
})

test('a failover stays the last incident after a stall that has ended, and a pause and a resume are listed', {
  skip,
}, async () => {
  const steps = [
    [600, 'saw', 'leader', { from: 'db2', to: null, ttlMs: 20_000 }],
    [599, 'asked', 'acquire lock', { answer: 'done' }],
    [300, 'saw', 'stall began', { cause: 'disk_stalled', forMs: 4000 }],
    [290, 'saw', 'stall ended', { cause: 'disk_stalled', forMs: 14_000 }],
    [200, 'saw', 'pause', { isPaused: true }],
    [100, 'saw', 'pause', { isPaused: false }],
  ] as const
  const records = steps.map(([secondsAgo, kind, what, detail], number) => {
    const at = Date.now() - secondsAgo * 1000
    return { number, at, rule: 'leader-with-lock', entries: [{ at, kind, what, detail }] }
  })
  const page = await opened({ members: [LEADER] }, 1280, { '/dashboard/journal': { records } })
  const last = page.getByRole('region', { name: 'Last incident' })
  assert.match(await last.locator('b').innerText(), /^Failover at .*: db2 -> db1$/)
  await last.getByText('3 more in the last 24 hours').click()
  const listed = await last.locator('details details summary').allInnerTexts()
  assert.deepEqual(
    listed.map((title) => title.replace(/ at [\d-]+ [\d:]{8}/, '')),
    ['Resume', 'Pause', 'Stall: db1'],
  )
  await page.close()
})
