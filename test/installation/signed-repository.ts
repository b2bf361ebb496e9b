// Repositories as `npm run repositories` builds them, signed with keys that exist only for one test.
import { execFileSync, spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'

export interface ThrowawayKey {
  /** The options that make `npm run repositories` sign with this key. */
  readonly options: readonly string[]
  readonly secretFile: string
  readonly publicFile: string
}

export interface KeyKind {
  readonly algorithm?: string
  readonly passphrase?: string
}

/** Generates a signing key for one test. @param folder is created, and gets the key's files */
export function throwawayKey(folder: string, { algorithm = 'rsa2048', passphrase = '' }: KeyKind = {}): ThrowawayKey {
  // The path of gpg-agent's socket must be short.
  const home = mkdtempSync(join(tmpdir(), 'gpg-'))
  const secretFile = join(folder, 'secret.asc')
  const publicFile = join(folder, 'public.asc')
  const passphraseFile = join(folder, 'passphrase')
  mkdirSync(folder, { recursive: true })
  writeFileSync(passphraseFile, `${passphrase}\n`)
  // The default number of rounds makes each use of the passphrase slow.
  writeFileSync(join(home, 'gpg-agent.conf'), 's2k-count 65536\n')
  const common = ['--homedir', home, '--batch', '--pinentry-mode', 'loopback', '--passphrase-file', passphraseFile]
  const gpg = (...args: string[]): Buffer => execFileSync('gpg', [...common, ...args], { stdio: 'pipe' })
  try {
    gpg('--quick-generate-key', 'Throwaway <test@example.com>', algorithm, 'sign', 'never')
    writeFileSync(secretFile, gpg('--armor', '--export-secret-keys'))
    writeFileSync(publicFile, gpg('--armor', '--export'))
  } finally {
    spawnSync('gpgconf', ['--homedir', home, '--kill', 'all'])
    rmSync(home, { recursive: true, force: true })
  }
  return { options: ['--key', secretFile, '--passphrase-file', passphraseFile], secretFile, publicFile }
}

/**
 * @param folder is made
 * @param url where the hosts will find the result
 * @returns the directory with `matriarch.asc` and `apt/`, which includes `matriarch.sources`
 */
export function signedAptRepository(folder: string, debs: readonly string[], url: string): string {
  const [packages, out] = [join(folder, 'packages'), join(folder, 'repositories')]
  mkdirSync(packages, { recursive: true })
  for (const deb of debs) copyFileSync(deb, join(packages, basename(deb)))
  const { options } = throwawayKey(join(folder, 'key'))
  const args = [...options, '--only', 'apt', '--packages', packages, '--out', out, '--url', url]
  execFileSync(process.execPath, ['packaging/repositories/main.mjs', ...args], { stdio: 'pipe' })
  return out
}
