/*
 * By itself initdb trusts every account of the host, in lines that precede those of `bootstrap.pg_hba`. Unless the
 * user's options choose a method, the new database asks for passwords, and admits the agent's own account by `peer`.
 */
import { appendFile, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { textForm } from '../../cluster/text/values.ts'
import { accountName } from '../../config/system-user.ts'
import type { Config } from '../../config/types.ts'
import { OWN_ACCOUNT_MAP, ownAccountMap, peerRoles, quotedName } from '../configuration/files/own-account.ts'
import { exists } from '../files.ts'

export function choosesMethod(args: readonly string[], type: 'local' | 'host'): boolean {
  return args.some((one) => one.startsWith('--auth=') || one.startsWith(`--auth-${type}=`))
}

/** The options for the methods that the user's `args` leave open. */
export function accessArguments({ postgresql }: Config, args: readonly string[]): readonly string[] {
  // A SCRAM rule would refuse roles that have only an MD5 hash.
  const isMd5 = /^(md5|on|true)$/i.test(textForm(postgresql.parameters['password_encryption']))
  const host = isMd5 ? 'md5' : 'scram-sha-256'
  const local = postgresql.superuser.password ? host : 'peer'
  return [
    ...(choosesMethod(args, 'local') ? [] : [`--auth-local=${local}`]),
    ...(choosesMethod(args, 'host') ? [] : [`--auth-host=${host}`]),
  ]
}

/** Completes the access files that initdb has just made. */
export async function admitOwnAccount(config: Config, args: readonly string[]): Promise<void> {
  const { dataDir, superuser, replication, pgHba } = config.postgresql
  if (pgHba?.length) return
  const path = join(dataDir, 'pg_hba.conf')
  let text = await readFile(path, 'utf8')
  if (!choosesMethod(args, 'host')) {
    // A role without a password cannot pass these lines, and they would hide the rule that `bootstrap.pg_hba` has for it.
    if (!superuser.password) text = text.replace(/^host\s+all\s.*\n/gm, '')
    if (!replication.password) text = text.replace(/^host\s+replication\s.*\n/gm, '')
  }
  const map = ownAccountMap(config)
  if (
    !choosesMethod(args, 'local') &&
    accountName() !== null &&
    (map.length === 0 || (await usesOwnIdentFile(config)))
  ) {
    const method = map.length === 0 ? 'peer' : `peer map=${OWN_ACCOUNT_MAP}`
    const roles = peerRoles(config).map(quotedName)
    const own = `local all ${roles[0]} ${method}\nlocal replication ${roles.join(',')} ${method}\n`
    text = text.replace(/^(?=local\s)/m, () => own)
    await appendFile(join(dataDir, 'pg_ident.conf'), map.map((line) => `${line}\n`).join(''))
  }
  await writeFile(path, text)
}

/** Whether the server will read the pg_ident.conf of initdb, or one that the agent writes. Any other lacks the map. */
async function usesOwnIdentFile({ postgresql }: Config): Promise<boolean> {
  const { dataDir, configDir, parameters } = postgresql
  if (parameters['ident_file'] !== undefined) return false
  return configDir === dataDir || !(await exists(join(configDir, 'pg_ident.conf')))
}
