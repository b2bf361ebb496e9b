import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readlinkSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { leaseFilePath } from '../../src/fence/lease-place.ts'
import { serverUser } from '../harness/server-user.ts'
import { until } from '../harness/wait.ts'
import { launchBrowser, skip } from './browser.ts'

const LIMIT_MS = 120_000
const PROGRAM = '.build/tools/demo.cjs'

const folder = mkdtempSync(join(tmpdir(), 'demo-test-'))
const started: ChildProcess[] = []
after(async () => {
  // If a test has failed, its demo is still running, and would keep this process from exiting.
  await Promise.all(started.filter((child) => child.exitCode === null && child.signalCode === null).map(interrupted))
  rmSync(folder, { recursive: true, force: true })
})

async function interrupted(child: ChildProcess): Promise<void> {
  const end = ended(child)
  child.kill('SIGINT')
  await end
}

/** Starts the demo, without etcd. */
function demo(...words: readonly string[]): { readonly child: ChildProcess; readonly said: () => string } {
  return start(process.execPath, [PROGRAM, ...words])
}

function start(
  command: string,
  args: readonly string[],
): { readonly child: ChildProcess; readonly said: () => string } {
  assert.ok(existsSync(PROGRAM), 'npm run build')
  const env = { ...process.env, ETCD: join(folder, 'no-etcd-here') }
  const child = spawn(command, args, { env })
  started.push(child)
  let text = ''
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk: Buffer) => (text += chunk.toString()))
  return { child, said: () => text }
}

function ended(child: ChildProcess): Promise<number | null> {
  return new Promise((resolve) => child.once('close', (code) => resolve(code)))
}

/** The processes whose working directory is below this folder. */
function workersIn(path: string): readonly string[] {
  return readdirSync('/proc').filter((pid) => {
    try {
      return /^\d+$/.test(pid) && readlinkSync(`/proc/${pid}/cwd`).startsWith(path)
    } catch {
      return false
    }
  })
}

test('the demo runs without etcd and shows three members, and Ctrl-C leaves no process or file behind', {
  timeout: LIMIT_MS,
}, async () => {
  const { child, said } = demo()
  const end = ended(child)
  await until('three members are shown', LIMIT_MS, () => {
    assert.equal(child.exitCode, null, said())
    return (said().match(/ quorum_standby +streaming /g) ?? []).length >= 2 && /pg\d .* leader +running/.test(said())
  })
  const [place = ''] = /(?<=below )\S+/.exec(said()) ?? []
  assert.ok(workersIn(place).length > 3)
  await until('it says how to look closer', LIMIT_MS, () => /matriarchctl -c \S+ raft status[^]*\/primary/.test(said()))
  const [api = ''] = /(?<=curl -i )\S+(?=\/primary)/.exec(said()) ?? []
  assert.equal((await fetch(`${api}/reload`, { method: 'POST' })).status, 401)
  child.kill('SIGINT')
  assert.equal(await end, 0, said())
  assert.match(said(), /Nothing is left behind\.\n$/)
  assert.deepEqual([workersIn(place), existsSync(place)], [[], false])
})

test('the address and the login that the demo prints open its dashboard, where a pause and a resume work and are listed', {
  skip,
  timeout: LIMIT_MS,
}, async (t) => {
  const { child, said } = demo()
  const [, url = '', username = '', password = ''] = await until('it names its dashboard', LIMIT_MS, () => {
    assert.equal(child.exitCode, null, said())
    return /(\S+\/dashboard)\n.*user name (\S+), password (\S+)\n/.exec(said())
  })
  const browser = await launchBrowser()
  t.after(() => browser.close())
  const page = await browser.newPage()
  await page.goto(url)
  const dialog = page.getByRole('dialog')
  for (const name of ['Pause', 'Resume']) {
    await page.getByRole('button', { name: `${name} automatic failover` }).click()
    await dialog.getByRole('button', { name }).click()
    if (name === 'Pause') {
      await dialog.getByLabel('User name').fill(username)
      await dialog.getByLabel('Password').fill(password)
      await page.keyboard.press('Enter')
    }
    await dialog.getByText('Done.').waitFor()
    await dialog.getByRole('button', { name: 'Close' }).click()
    await page.locator('summary', { hasText: `${name} at` }).waitFor({ state: 'attached' })
  }
  assert.equal(await page.locator('summary', { hasText: /(Pause|Resume) at/ }).count(), 2)
  await interrupted(child)
})

test('closing the terminal of the demo ends all its processes and removes its files', {
  timeout: LIMIT_MS,
}, async () => {
  // `script` gives the demo a terminal, which closes when `script` is killed.
  const { child, said } = start('script', ['-qec', `${process.execPath} ${PROGRAM}`, '/dev/null'])
  await until('three members are shown', LIMIT_MS, () => {
    assert.equal(child.exitCode, null, said())
    return said().includes('kill -9')
  })
  const [place = ''] = /(?<=below )[\w/.-]+/.exec(said()) ?? []
  assert.ok(workersIn(place).length > 3)
  child.kill('SIGKILL')
  await until('nothing runs and no file is left', 30_000, () => workersIn(place).length === 0 && !existsSync(place))
  const leases = ['pg1', 'pg2', 'pg3'].map((name) => leaseFilePath(join(place, name, 'data'), serverUser()?.uid))
  assert.deepEqual(leases.filter(existsSync), [])
})

test('Ctrl-C while the demo is still starting leaves no process or file behind', { timeout: LIMIT_MS }, async () => {
  const { child, said } = demo()
  const end = ended(child)
  await until('it begins', LIMIT_MS, () => /(?<=below )\S+\n/.test(said()))
  const [place = ''] = /(?<=below )\S+/.exec(said()) ?? []
  child.kill('SIGINT')
  assert.equal(await end, 0, said())
  assert.deepEqual([workersIn(place), existsSync(place)], [[], false])
})

test('an unknown value of --dcs is refused in one line that lists the valid values', async () => {
  const { child, said } = demo('--dcs', 'paper')
  assert.equal(await ended(child), 1)
  assert.equal(said(), 'demo: --dcs paper: choose one of etcd3, raft\n')
})

test('./demo requires etcd to be installed only if etcd is the chosen DCS', () => {
  const path = join(folder, 'bin')
  mkdirSync(path)
  for (const name of ['bash', 'dirname', 'id', 'ls', 'sort']) {
    symlinkSync(execFileSync('/bin/sh', ['-c', `command -v ${name}`], { encoding: 'utf8' }).trim(), join(path, name))
  }
  const servers = (...words: readonly string[]): readonly [code: number | null, text: string] => {
    const script = `. scripts/bootstrap.sh; need_servers ${words.join(' ')}; echo "$PGBIN"`
    const env = { PATH: path, MATRIARCH_NO_INSTALL: 'yes', PGBIN: process.env['PGBIN'] ?? '' }
    const { status, stdout, stderr } = spawnSync('bash', ['--norc', '-c', script], {
      env,
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    return [status, stdout + stderr]
  }
  const [code, found] = servers()
  assert.equal(code, 0, found)
  assert.ok(existsSync(join(found.trim(), 'initdb')), found)
  const [refused, reason] = servers('etcd')
  assert.equal(refused, 1)
  assert.match(reason, /missing: etcd-server/)
})
