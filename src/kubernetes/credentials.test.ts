import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { readApiServer } from './credentials.ts'

const directory = mkdtempSync(join(tmpdir(), 'matriarch-kubeconfig-'))
after(() => rmSync(directory, { recursive: true }))

function kubeconfig(name: string, user: object, current?: string): string {
  const path = join(directory, name, 'config')
  mkdirSync(join(directory, name), { recursive: true })
  const document = {
    'current-context': current,
    contexts: [{ name, context: { cluster: name, user: name } }],
    clusters: [{ name, cluster: { server: `https://${name}.invalid` } }],
    users: [{ name, user }],
  }
  writeFileSync(path, JSON.stringify(document))
  return path
}

const read = (...paths: readonly string[]) =>
  readApiServer({ cacert: null, context: null }, { KUBECONFIG: paths.join(':') })

test('the files listed in KUBECONFIG are merged, and the context kind-kind is used only if none of them sets a current context', () => {
  const kind = kubeconfig('kind-kind', { token: 'other' })
  const own = kubeconfig('own', { tokenFile: 'token' }, 'own')
  writeFileSync(join(directory, 'own/token'), 'mine\n')
  assert.deepEqual(read(join(directory, 'missing'), kind, own), {
    url: 'https://own.invalid',
    authorization: 'Bearer mine',
    tls: { rejectUnauthorized: true },
  })
  assert.match(JSON.stringify(read(kind)), /kind-kind.invalid/)
})

test('a kubeconfig that logs in with an exec plugin is refused, and the reason says so', () => {
  assert.match(JSON.stringify(read(kubeconfig('cloud', { exec: { command: 'login' } }, 'cloud'))), /logs in by exec/)
})
