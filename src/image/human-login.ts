// Configures the container so that people, as opposed to applications, log in to PostgreSQL with an OAuth token instead
// of a password.

import type { Container, ImageFacts, WrittenFile } from './container.ts'
import type { Variables } from './variables.ts'

export interface HumanLogin {
  /** The group role that a new cluster gets. */
  readonly role: string | null
  readonly hbaRules: readonly string[]
  readonly parameters: Readonly<Record<string, string>>
  readonly files: readonly WrittenFile[]
  /** Why the login module cannot work. Its pg_hba rule stays, so that no password is accepted in place of a token. Other clients can still log in. */
  readonly problem: string | null
}

const OAUTH_SINCE = 18
const ONE_LINE = /^[^\p{Cc}"\\#]+$/u
const ONE_LINE_FORM = 'one line without ", \\ and #'
/** This is Spilo's default. */
const DEFAULT_ROLE = 'zalandos'
/** Its source is packaging/image/pam_tokeninfo.c. */
export const OWN_PAM_MODULE = 'pam_tokeninfo.so'

/**
 * Configures how the members of `HUMAN_ROLE` log in with a token: by an OAuth validator from PostgreSQL 18 on, and otherwise by a PAM module.
 * `PAM_OAUTH2` alone changes nothing. Earlier releases ignored it, so people in such clusters log in with passwords, which a PAM rule would send to
 * the URL in `PAM_OAUTH2` and then refuse.
 */
export function readHumanLogin(variables: Variables, { facts, places, major }: Container): HumanLogin {
  const pam = readPam(variables, facts)
  // Only one library is accepted. With several validators, PostgreSQL would refuse a pg_hba rule that names none of them, and would not start.
  const validator = variables.matching('OAUTH_VALIDATOR', /^[^\s"'\\#,]+$/, 'one library')
  if (pam === null && validator === null)
    return { role: variables.text('HUMAN_ROLE'), hbaRules: [], parameters: {}, files: [], problem: null }
  const role = variables.matching('HUMAN_ROLE', /^[\w.-]{1,63}$/, 'the name of a role') ?? DEFAULT_ROLE
  // In pg_hba.conf, `+role` matches every member of that role.
  const rule = `hostssl all +${role} all`
  // /etc/pam.d/postgresql is a link to this file. The account check is pam_permit, because team members have no account in the container.
  const text = `auth required ${pam?.moduleAndArgs}\naccount required pam_permit.so\n`
  const byPam = {
    role,
    hbaRules: pam ? [`${rule} pam`] : [],
    parameters: {},
    files: pam ? [{ path: `${places.run}/pam-postgresql`, text }] : [],
    problem: pam?.problem ?? null,
  }
  if (validator === null) return byPam
  if (variables.text('OAUTH_ISSUER') === null) variables.reportInvalid('OAUTH_ISSUER', 'an https URL')
  const issuer = variables.matching('OAUTH_ISSUER', /^https:\/\/[^\s"\\#]+$/, 'an https URL')
  const scope = variables.matching('OAUTH_SCOPE', ONE_LINE, ONE_LINE_FORM) ?? 'openid'
  if (Number(major) < OAUTH_SINCE) return byPam
  return {
    ...byPam,
    hbaRules: [`${rule} oauth issuer="${issuer}" scope="${scope}"`],
    parameters: { oauth_validator_libraries: validator },
    problem: facts.validatorErrors?.[major] ?? null,
  }
}

interface PamLine {
  readonly moduleAndArgs: string
  readonly problem: string | null
}

/** Builds the PAM line for `PAM_MODULE`, with `PAM_OAUTH2` as its arguments. Returns `null` if no module is set. */
function readPam(variables: Variables, facts: ImageFacts): PamLine | null {
  const module = variables.word('PAM_MODULE')
  if (module === null) return null
  if (module === OWN_PAM_MODULE) return readTokeninfo(variables, facts)
  const options = variables.matching('PAM_OAUTH2', ONE_LINE, ONE_LINE_FORM) ?? ''
  return { moduleAndArgs: `${module} ${options}`, problem: facts.pamError ?? null }
}

/**
 * The form of `PAM_OAUTH2`. The token is appended to the URL, so a `/` or `?` must follow the host name. Otherwise a crafted token could extend the
 * host name, and so choose the server that validates it. PAM takes `[key=two words]` as one argument.
 */
const TOKENINFO = /^https:\/\/[^ /?]+[/?]\S* [^ =[]+( [^ =[]+=\S*| \[[^=\]]+=[^\]]*\])*$/
/** Together with the module's name and the CA file, this stays below the 1,024 bytes that PAM reads of a line. */
const TOKENINFO_MAX_BYTES = 700

/**
 * Builds the PAM line for the image's own module, which validates a token at the URL in `PAM_OAUTH2`. As in Spilo, a wrong value does not keep the
 * server from starting: `pam_deny` then refuses these logins.
 */
function readTokeninfo(variables: Variables, facts: ImageFacts): PamLine {
  const options = (variables.text('PAM_OAUTH2') ?? '').trim().replace(/\s+/g, ' ')
  const ca = variables.matching(
    'PAM_OAUTH2_CA_FILE',
    /^\/[\w./@+-]{1,250}$/,
    'an absolute path without blanks or quotes',
  )
  if (Buffer.byteLength(options) <= TOKENINFO_MAX_BYTES && ONE_LINE.test(options) && TOKENINFO.test(options))
    return {
      moduleAndArgs: `${OWN_PAM_MODULE} ${ca === null ? '' : `ca=${ca} `}${options}`,
      problem: facts.pamError ?? null,
    }
  // The error does not repeat the value, since its URL can have a password.
  const expected = `https://HOST/PATH FIELD [KEY=VALUE]..., in at most ${TOKENINFO_MAX_BYTES} bytes without ", \\ and #`
  return { moduleAndArgs: 'pam_deny.so', problem: `PAM_OAUTH2: expected ${expected}` }
}
