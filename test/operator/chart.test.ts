import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { kubernetesProgram } from '../harness/kubernetes.ts'

const helm = kubernetesProgram('helm')
const skip = helm === null && 'there is no helm: node scripts/kubernetes.mjs installs it or says why'

function render(...values: readonly string[]): string {
  const args = [
    'template',
    'postgres-operator',
    'examples/operator/chart',
    '--namespace=postgres-operator',
    '--include-crds',
  ]
  return execFileSync(helm ?? '', [...args, ...values.map((value) => `--set=${value}`)], {
    encoding: 'utf8',
    stdio: 'pipe',
  })
}

function byName(text: string): Readonly<Record<string, unknown>> {
  const objects = parseAllDocuments(text).flatMap(
    (one) => (one.toJS() as { kind: string; metadata: { name: string } } | null) ?? [],
  )
  return Object.fromEntries(objects.map((one) => [`${one.kind} ${one.metadata.name}`, one]))
}

test('the chart with its defaults makes what install.yaml has', { skip }, () => {
  const { 'Namespace postgres-operator': _, ...wanted } = byName(readFileSync('examples/operator/install.yaml', 'utf8'))
  assert.deepEqual(
    byName(render('image=registry.example/matriarch:latest').replace(/^.*checksum\/settings.*\n/m, '')),
    wanted,
  )
})

test('a list in the settings reaches the ConfigMap as JSON', { skip }, () => {
  assert.match(render('image=x', 'settings.sidecars[0].name=logs'), /sidecars: "\[\{\\"name\\":\\"logs\\"\}\]"/)
})

test('with watchedNamespaces only nodes are read cluster-wide, and with watchNodes false nothing is', { skip }, () => {
  const rights = (...values: readonly string[]): Readonly<Record<string, unknown>> =>
    byName(render('image=x', 'watchedNamespaces={shop}', ...values))
  const rules = [{ apiGroups: [''], resources: ['nodes'], verbs: ['get', 'list', 'watch'] }]
  assert.deepEqual((rights()['ClusterRole postgres-operator'] as { rules: unknown }).rules, rules)
  assert.doesNotMatch(JSON.stringify(rights('watchNodes=false')), /ClusterRole|"nodes"/)
})

test('the chart refuses a missing image and a misspelt value', { skip }, () => {
  assert.throws(() => render(), /image is not set/)
  assert.throws(() => render('image=x', 'controllerID=x'), /controllerID/)
})
