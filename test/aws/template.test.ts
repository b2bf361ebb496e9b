import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { TEMPLATE, userData } from './template.ts'

/** The folder of cfn-lint's Python environment. */
const CFN_LINT = process.env['CFN_LINT']

test('cfn-lint finds nothing in the template', { skip: !CFN_LINT && './check --only aws installs cfn-lint' }, () => {
  const env = { ...process.env, AWS_EC2_METADATA_DISABLED: 'true' }
  const words = [`${CFN_LINT}/bin/cfn-lint`, '--include-checks', 'I', '--template', TEMPLATE]
  const { status, stdout, stderr } = spawnSync(`${CFN_LINT}/bin/python3`, words, { encoding: 'utf8', env })
  assert.equal(status, 0, `${stdout}${stderr}`)
})

test("the template's deletion policies are only Retain and Delete, because AWS::LanguageExtensions refuses some others and cfn-lint does not notice that", () => {
  const policies = readFileSync(TEMPLATE, 'utf8').match(/(?<=DeletionPolicy: )\w+/g)
  assert.deepEqual(new Set(policies), new Set(['Retain', 'Delete']))
})

test('the EC2 user data stays within its limit of 16 KB, even if every substituted value has 256 characters', () => {
  const bytes = Buffer.byteLength(userData(() => 'x'.repeat(256)))
  assert.ok(bytes <= 16_384, `${bytes} bytes`)
})

test('shellcheck has no warning about the user data, or the script that it installs', () => {
  const whole = userData(() => 'value')
  const [, installed = ''] = /<<'SCRIPT'\n([^]*)^SCRIPT$/m.exec(whole) ?? []
  assert.match(installed, /^#!\/bin\/bash/)
  for (const input of [whole, installed]) {
    const { status, stdout, error } = spawnSync('shellcheck', ['--severity=warning', '-'], { input, encoding: 'utf8' })
    assert.equal(status, 0, error?.message ?? stdout)
  }
})
