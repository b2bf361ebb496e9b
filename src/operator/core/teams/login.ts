// The operator can create a PostgreSQL role for each person in a cluster's team. Those people log in with an OAuth
// token, which a PAM module or PostgreSQL 18's OAuth validator checks.

import type { Manifest } from '../manifest/manifest.ts'
import type { Settings } from '../settings.ts'

export function hasTeams(settings: Settings): boolean {
  return settings.enable_teams_api || settings.enable_postgres_team_crd
}

/**
 * The container variables that tell the image how team members log in. Without a PAM module or OAuth validator the list
 * is empty. So settings copied from Zalando's operator neither change the pods nor turn off logins by password.
 */
export function loginVariables(settings: Settings): readonly (readonly [string, string])[] {
  const pam = { PAM_MODULE: settings.pam_module, PAM_OAUTH2: settings.pam_configuration }
  const oauth = {
    OAUTH_VALIDATOR: settings.oauth_validator_library,
    OAUTH_ISSUER: settings.oauth_issuer,
    OAUTH_SCOPE: settings.oauth_scope,
  }
  const named = Object.entries({ ...(pam.PAM_MODULE ? pam : {}), ...(hasValidator(settings) ? oauth : {}) })
  if (named.length === 0) return []
  return [['HUMAN_ROLE', settings.pam_role_name], ...named.filter(([, value]) => value !== '')]
}

/** @returns why team members cannot log in to this cluster */
export function whyNoLogin(settings: Settings, { version, patroni }: Manifest['spec']): string | null {
  const methods = [
    ...(hasValidator(settings) && Number(version) >= 18 ? ['oauth'] : []),
    ...(settings.pam_module === '' ? [] : ['pam']),
  ]
  if (methods.length === 0)
    return 'no login by OAuth: set pam_module (the image has pam_tokeninfo.so), or for PostgreSQL 18 oauth_validator_library and oauth_issuer'
  const ownRule = new RegExp(`^\\s*(include|host[^#]*\\s(${methods.join('|')})(\\s|$))`, 'm')
  return !patroni.pgHba || patroni.pgHba.some((rule) => ownRule.test(rule))
    ? null
    : `no login by OAuth: spec.patroni.pg_hba has no rule with the method ${methods.join(' or ')}`
}

function hasValidator(settings: Settings): boolean {
  return settings.oauth_validator_library !== '' && settings.oauth_issuer !== ''
}
