import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'

interface Manifest {
  readonly dependencies: Readonly<Record<string, string>>
  readonly optionalDependencies?: Readonly<Record<string, string>>
  readonly devDependencies: Readonly<Record<string, string>>
}

interface LockedPackage {
  readonly version?: string
  readonly license?: string
  readonly dev?: boolean
  readonly hasInstallScript?: boolean
  readonly resolved?: string
}

const PERMISSIVE = ['MIT', 'ISC', 'BSD-2-Clause', 'BSD-3-Clause', 'Apache-2.0', '0BSD', 'BlueOak-1.0.0']
const manifest = JSON.parse(readFileSync('package.json', 'utf8')) as Manifest
const lock = JSON.parse(readFileSync('package-lock.json', 'utf8')) as { packages: Record<string, LockedPackage> }
const locked = Object.entries(lock.packages).filter(([path]) => path !== '')

test('every dependency is named with its exact version', () => {
  const all = { ...manifest.dependencies, ...manifest.optionalDependencies, ...manifest.devDependencies }
  const loose = Object.entries(all).filter(([, version]) => !/^\d+\.\d+\.\d+$/.test(version))
  assert.deepEqual(loose, [])
  for (const [name, version] of Object.entries(all)) {
    assert.equal(lock.packages[`node_modules/${name}`]?.version, version, `${name} in the lock file`)
  }
})

test('the runtime dependencies are exactly the chosen ones, and koffi is the only optional one', () => {
  assert.deepEqual(Object.keys(manifest.dependencies).sort(), [
    '@mongodb-js/saslprep',
    '@peculiar/x509',
    '@valibot/to-json-schema',
    'commander',
    'croner',
    'diff',
    'fastest-levenshtein',
    'get-east-asian-width',
    'pg',
    'postgres-array',
    'reflect-metadata',
    'valibot',
    'yaml',
  ])
  assert.deepEqual(
    Object.keys(manifest.optionalDependencies ?? {}).filter((name) => name !== 'koffi'),
    [],
  )
})

test('no dependency but koffi has an install script, and every runtime dependency has a permissive licence', () => {
  for (const [path, { license, dev, hasInstallScript }] of locked) {
    assert.ok(!hasInstallScript || path.endsWith('/koffi'), `${path} has an install script`)
    if (dev) continue
    assert.ok(PERMISSIVE.includes(license ?? ''), `${path} has the licence ${license}`)
  }
})

test('@types/node is at version 20, the oldest supported Node.js', () => {
  assert.match(manifest.devDependencies['@types/node'] ?? '', /^20\./)
})
