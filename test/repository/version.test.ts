import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { VERSION } from '../../src/cluster/version.ts'

const read = (file: string): string => readFileSync(file, 'utf8')
const all = (file: string, pattern: RegExp) => [...read(file).matchAll(pattern)].map(([, found]) => found)

test('the program, the package files, the Helm chart and the documents all state the same version', () => {
  assert.match(VERSION, /^\d+\.\d+\.\d+$/)
  const named = {
    'package.json': all('package.json', /"version": "(.*)"/g),
    'package-lock.json': all('package-lock.json', /"name": "matriarch",\s+"version": "(.*)"/g),
    'docs/installation.md': all('docs/installation.md', /`matriarch[a-z-]*[_-](\d+\.\d+\.\d+)/g),
    'Chart.yaml': all('charts/matriarch-operator/Chart.yaml', /^(?:version|appVersion): (.*)/gm),
    // The pattern passes over a heading that is marked "(unreleased)".
    'CHANGELOG.md': all('CHANGELOG.md', /^## (\S+)$/gm).slice(0, 1),
  }
  for (const [file, versions] of Object.entries(named)) assert.deepEqual([...new Set(versions)], [VERSION], file)
})
