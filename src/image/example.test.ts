import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { isObject, type JsonObject } from '../cluster/text/json.ts'
import { textForm } from '../cluster/text/values.ts'
import { parseYaml } from '../config/yaml/yaml.ts'
import { imageConfiguration } from './configuration.ts'
import type { Environment } from './variables.ts'

function mappingOf(file: string): JsonObject {
  const parsed = parseYaml(readFileSync(file, 'utf8'))
  assert.ok(parsed.kind !== 'error' && isObject(parsed.value))
  return parsed.value
}

test('the services of examples/compose.yaml have valid configurations, and their Raft addresses form one group', () => {
  const { services } = mappingOf('examples/compose.yaml')
  assert.ok(isObject(services))
  const groups = Object.values(services).map((service, i) => {
    assert.ok(isObject(service))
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
    const made = imageConfiguration(service['environment'] as Environment, facts)
    assert.ok(made.kind === 'files', JSON.stringify(made))
    assert.deepEqual(made.notes, [])
    const parsed = parseYaml(made.files[0]?.text ?? '')
    const raft = parsed.kind !== 'error' && isObject(parsed.value) ? parsed.value['raft'] : null
    assert.ok(isObject(raft))
    return raft
  })
  assert.deepEqual(
    groups.map((raft) => raft['self_addr']),
    groups[0]?.['partner_addrs'],
  )
})
