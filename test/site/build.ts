import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'

/** GitHub Pages serves a repository's site below a path. */
export const BASE = '/manual/'

export function scratchFolder(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-site-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

/** The build gets only the given variables, because those of GitHub Actions name a repository. */
export function buildSite(
  checkout: string,
  out: string,
  variables: Readonly<Record<string, string>> = {},
): { readonly status: number | null; readonly stderr: string } {
  const words = ['site/build.mjs', '--checkout', checkout, '--out', out, '--base', BASE]
  const env = { PATH: process.env['PATH'], ...variables }
  return spawnSync(process.execPath, words, { env, encoding: 'utf8', timeout: 600_000 })
}
