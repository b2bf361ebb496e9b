import type { WrittenFile } from './certificates.ts'
import type { ImageFacts, Places } from './facts.ts'
import type { Variables } from './variables.ts'

export interface HumanLogin {
  /** For pg_hba.conf. */
  readonly rules: readonly string[]
  readonly parameters: Readonly<Record<string, string>>
  readonly files: readonly WrittenFile[]
  /** Why the module cannot work. The rule stays, so that no password takes the token's place, and other clients are served. */
  readonly problem: string | null
}

const OAUTH_SINCE = 18
const ONE_LINE = /^[^\p{Cc}"\\#]+$/u
const ONE_LINE_FORM = 'one line without ", \\ and #'

/**
 * How the members of `HUMAN_ROLE` log in with a token: by an OAuth validator from PostgreSQL 18 on, else by a PAM module. The image has neither,
 * so `PAM_OAUTH2` alone changes nothing.
 */
export function readHumanLogin(
  variables: Variables,
  { facts, places, major }: { readonly facts: ImageFacts; readonly places: Places; readonly major: string },
): HumanLogin {
  const module = variables.word('PAM_MODULE')
  // With a list PostgreSQL would refuse the rule, and not start.
  const validator = variables.matching('OAUTH_VALIDATOR', /^[^\s"'\\#,]+$/, 'one library')
  if (module === null && validator === null) return { rules: [], parameters: {}, files: [], problem: null }
  const required = (name: string, form: RegExp, expected: string): string => {
    if (variables.text(name) === null) variables.refuse(name, expected)
    return variables.matching(name, form, expected) ?? ''
  }
  const rule = `hostssl all +${required('HUMAN_ROLE', /^[\w.-]{1,63}$/, 'the name of a role')} all`
  const options = module === null ? null : variables.matching('PAM_OAUTH2', ONE_LINE, ONE_LINE_FORM)
  // /etc/pam.d/postgresql is a link to it. Members have no account in the container.
  const text = `auth required ${module} ${options ?? ''}\naccount required pam_permit.so\n`
  const files = module === null ? [] : [{ path: `${places.run}/pam-postgresql`, text }]
  const byPam = {
    rules: module === null ? [] : [`${rule} pam`],
    parameters: {},
    files,
    problem: facts.pamError ?? null,
  }
  if (validator === null) return byPam
  const issuer = required('OAUTH_ISSUER', /^https:\/\/[^\s"\\#]+$/, 'an https URL')
  const scope = variables.matching('OAUTH_SCOPE', ONE_LINE, ONE_LINE_FORM) ?? 'openid'
  if (Number(major) < OAUTH_SINCE) return byPam
  const rules = [`${rule} oauth issuer="${issuer}" scope="${scope}"`]
  return {
    rules,
    parameters: { oauth_validator_libraries: validator },
    files,
    problem: facts.validatorErrors?.[major] ?? null,
  }
}
