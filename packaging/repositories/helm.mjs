// The operator's chart, with a provenance file for `helm install --verify`.
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { parseDocument } from 'yaml'
import { run } from '../run.mjs'
import { fillPool } from './pool.mjs'

/** @param {import('./main.mjs').Job} job */
export function buildHelm({ folder, former, chart, image, url, keep, key }) {
  const [copy, source, keyring] = ['chart', 'packaged', 'secring.gpg'].map((name) => join(key.home, name))
  cpSync(chart, copy, { recursive: true, dereference: true })
  if (image !== undefined) {
    const values = parseDocument(readFileSync(join(copy, 'values.yaml'), 'utf8'))
    values.set('image', image)
    writeFileSync(join(copy, 'values.yaml'), values.toString())
  }
  // Helm reads only the keyring format of GnuPG 1.
  key.gpg('--output', keyring, '--export-secret-keys')
  const signing = ['--sign', '--key', key.user, '--keyring', keyring, '--passphrase-file', key.passphraseFile]
  run('helm', ['package', ...signing, '--destination', source, copy])
  const { added, versions } = fillPool({
    folder,
    former,
    source,
    ending: '.tgz',
    keep,
    isSame: (published, fresh) => contentsOf(published) === contentsOf(fresh),
  })
  for (const file of added) cpSync(join(source, `${basename(file)}.prov`), `${file}.prov`)
  run('helm', ['repo', 'index', '--url', `${url}/helm`, folder])
  return versions
}

/**
 * Charts are compared by their unpacked contents, because an archive also holds file times, which differ from run to run.
 * @param {string} file
 */
const contentsOf = (file) => run('tar', ['-xzOf', file])
