import { accountName } from '../../../config/system-user.ts'
import type { Config } from '../../../config/types.ts'

export const OWN_ACCOUNT_MAP = 'matriarch'

/** The roles as which the agent's account may use the socket of a new database without a password. The superuser is first. */
export function peerRoles({ postgresql }: Config): readonly string[] {
  const { superuser, replication } = postgresql
  const roles = [superuser.username || accountName(), !replication.password && replication.username]
  return [...new Set(roles.flatMap((role) => role || []))]
}

/** The lines of pg_ident.conf that `peer` needs where those roles are not named like the account. */
export function ownAccountMap(config: Config): readonly string[] {
  const [account, roles] = [accountName(), peerRoles(config)]
  if (account === null || roles.every((role) => role === account)) return []
  const lines = roles.map((role) => `${OWN_ACCOUNT_MAP} ${quotedName(account)} ${quotedName(role)}`)
  // `sudo -u postgres psql` works as with any other PostgreSQL.
  return roles[0] === 'postgres' && account !== 'postgres' ? [...lines, `${OWN_ACCOUNT_MAP} postgres postgres`] : lines
}

export function quotedName(name: string): string {
  return `"${name.replaceAll('"', '""')}"`
}
