import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { loginModuleErrors } from './login-modules.ts'

const pamError = (name: string): string => loginModuleErrors({ PAM_MODULE: name }, []).pamError ?? 'none'

test('the error for a missing module names the path where it belongs', () => {
  assert.match(pamError('pam_absent.so'), /^PAM_MODULE: the image has no \/lib\/\S+\/security\/pam_absent.so$/)
  for (const name of ['absent', 'absent.so', '$libdir/absent'])
    assert.deepEqual(loginModuleErrors({ OAUTH_VALIDATOR: name }, ['18']), {
      pamError: null,
      validatorErrors: { 18: 'OAUTH_VALIDATOR: the image has no /usr/lib/postgresql/18/lib/absent.so' },
    })
})

test('the error for a PAM module that cannot be loaded names its missing library, or says that it is not a dynamic executable', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-modules-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const errorOf = (content: string): string => {
    writeFileSync(join(folder, 'module.so'), content, { encoding: 'latin1', mode: 0o755 })
    return pamError(join(folder, 'module.so'))
  }
  // Any dynamically linked file can play the module, because the check only resolves its libraries.
  const linked = readFileSync('/bin/sh', 'latin1')
  assert.equal(errorOf(linked), 'none')
  assert.match(errorOf(linked.replace('libc.so.6', 'libx.so.6')), /module.so cannot be loaded: libx.so.6 => not found$/)
  assert.match(errorOf('text'), /module.so cannot be loaded: not a dynamic executable$/)
})
