import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { isObject, type JsonObject } from '../cluster/text/json.ts'
import { textForm } from '../cluster/text/values.ts'
import { parseYaml } from '../config/yaml/yaml.ts'
import { configurationWithPasswordFiles } from './password-files.ts'

function mappingOf(file: string): JsonObject {
  const parsed = parseYaml(readFileSync(file, 'utf8'))
  assert.ok(parsed.kind !== 'error' && isObject(parsed.value))
  return parsed.value
}

test('the services of examples/compose.yaml have valid configurations, passwords that are made once, and one Raft group', async (t) => {
  const { services } = mappingOf('examples/compose.yaml')
  assert.ok(isObject(services))
  const { passwords, ...members } = services
  assert.ok(isObject(passwords) && Array.isArray(passwords['entrypoint']))
  const volume = mkdtempSync(join(tmpdir(), 'matriarch-compose-'))
  t.after(() => rmSync(volume, { recursive: true }))
  // Compose turns $$ into $.
  const [program = '', ...args] = passwords['entrypoint'].map((word) => textForm(word).replaceAll('$$', '$'))
  const makePasswords = (): readonly string[] => {
    execFileSync(program, args, { cwd: volume })
    return ['postgres', 'standby', 'raft'].map((name) => readFileSync(join(volume, name), 'utf8'))
  }
  const first = makePasswords()
  assert.equal(new Set(first).size, 3)
  assert.deepEqual(makePasswords(), first)
  const configuring = Object.values(members).map(async (service, i) => {
    assert.ok(isObject(service) && isObject(service['environment']))
    const facts = {
      hostName: textForm(service['hostname']),
      address: `192.0.2.${i + 1}`,
      memoryMb: 4000,
      processors: 2,
      majors: ['17'],
      libraries: {},
      dataMajor: null,
      nowMs: 0,
    }
    const env = Object.entries(service['environment']).map(([name, value]) => [
      name,
      textForm(value).replace(/^\/passwords/, volume),
    ])
    const made = await configurationWithPasswordFiles(Object.fromEntries(env), facts)
    assert.ok(made.kind === 'files', JSON.stringify(made))
    assert.deepEqual(made.notes, [])
    const parsed = parseYaml(made.files[0]?.text ?? '')
    const raft = parsed.kind !== 'error' && isObject(parsed.value) ? parsed.value['raft'] : null
    assert.ok(isObject(raft))
    return raft
  })
  const groups = await Promise.all(configuring)
  assert.deepEqual(
    groups.map((raft) => raft['self_addr']),
    groups[0]?.['partner_addrs'],
  )
})
