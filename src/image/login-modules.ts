import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { machine } from 'node:os'
import { resolve } from 'node:path'
import type { ImageFacts } from './container.ts'
import type { Environment } from './variables.ts'

/** Checks the login modules at the start, because PostgreSQL loads them only at a login, and PAM then does not say which file is missing. */
export function loginModuleErrors(
  { PAM_MODULE: module, OAUTH_VALIDATOR: validator }: Environment,
  majors: readonly string[],
): Pick<ImageFacts, 'pamError' | 'validatorErrors'> {
  const ofModule = (name: string): string | null =>
    loadError('PAM_MODULE', [resolve(`/lib/${machine()}-linux-gnu/security`, name), resolve('/lib/security', name)])
  const ofValidator = (name: string, major: string): string | null => {
    const path = resolve(`/usr/lib/postgresql/${major}/lib`, name.replace(/^\$libdir\//, ''))
    return loadError('OAUTH_VALIDATOR', [path.replace(/(\.so)?$/, '.so'), path])
  }
  return {
    pamError: module ? ofModule(module) : null,
    validatorErrors: validator ? Object.fromEntries(majors.map((major) => [major, ofValidator(validator, major)])) : {},
  }
}

/** @param paths where the module may be, the usual place first */
function loadError(variable: string, paths: readonly string[]): string | null {
  const path = paths.find(existsSync)
  if (path === undefined) return `${variable}: the image has no ${paths[0]}`
  const env = { PATH: process.env['PATH'] }
  const { stdout, stderr } = spawnSync('ldd', [path], { encoding: 'utf8', env, timeout: 10_000 })
  const complaint = /^.*(not found|not a dynamic|read permission).*$/m.exec(`${stdout}\n${stderr}`)?.[0]
  return complaint ? `${variable}: ${path} cannot be loaded: ${complaint.trim()}` : null
}
