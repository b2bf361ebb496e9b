import { appendFile, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { isObject } from '../../cluster/text/json.ts'
import { parseBool, textForm } from '../../cluster/text/values.ts'
import { accountName } from '../../config/system-user.ts'
import type { Config } from '../../config/types.ts'
import { withScratchFolder } from '../../files/scratch.ts'
import type { Log } from '../../ports/log.ts'
import { OWN_ACCOUNT_MAP, ownAccountMap, peerRoles, quotedName } from '../configuration/files/access-files.ts'
import { passwordPlaces } from '../connection/password-file.ts'
import { exists } from '../files.ts'
import { redactLogMessage } from '../server-log/records.ts'
import type { Commands } from '../tools/command-runner.ts'
import { toolArguments } from '../tools/tool-options.ts'
import { binaryVersion } from '../version.ts'
import { scramSecret } from './scram.ts'

/** The first of these lines names the cause. It is initdb's own, or that of the server which initdb runs. */
const ERROR_LINE = /^\S*initdb: (?!warning|hint|detail)|\b(FATAL|PANIC): /
/** If this statement of initdb fails, the server prints it with the password. */
const PASSWORD_STATEMENT = / WITH PASSWORD E'/
const REASON_MAX = 240

/**
 * Makes a new, empty cluster (spec postgres.md 4.1). The superuser's password goes through a file that only the agent's user can read
 * and that is gone afterwards, whatever happens.
 * @returns why it failed, in initdb's words if it has run; `null`: it succeeded
 */
export async function runInitdb(
  config: Config,
  commands: Commands,
  log: Log,
  signal: AbortSignal,
): Promise<string | null> {
  const { args, problems } = toolArguments('initdb', config.bootstrap?.initdb ?? null)
  for (const problem of problems) log.error(problem)
  if (problems[0] !== undefined) return problems[0]
  const { superuser, dataDir } = config.postgresql
  const user = superuser.username ? [`--username=${superuser.username}`] : []
  const own = [...accessArguments(config, args), ...(await withChecksums(config, args, commands, signal))]
  const initdb = async (more: readonly string[]): Promise<string | null> => {
    const all = [...own, ...user, ...more, dataDir]
    const errors: string[] = []
    const onErrorLine = (line: string): boolean => {
      if (PASSWORD_STATEMENT.test(line)) return true
      if (errors.length === 0 && ERROR_LINE.test(line)) errors.push(line)
      return false
    }
    const { code, failure, stderr } = await commands.tool('initdb', all, { inheritOutput: true, onErrorLine, signal })
    if (code === 0) return admitOwnAccount(config, args).then(() => null)
    const said = errors[0] ?? (failure === 'not-started' ? stderr : (failure ?? `exit code ${code}`))
    const reason = redactLogMessage(said.replace(/^.*?(?=FATAL: |PANIC: )|^\S*initdb: (error: )?/, ''), REASON_MAX)
    log.error(`initdb failed: ${reason}`)
    return reason
  }
  if (!superuser.password) return initdb([])
  // initdb puts this text into a statement, which its server can log. The bootstrap then hashes the password anew if
  // the cluster uses MD5. Before PostgreSQL 14, initdb reads only 99 characters, and a SCRAM secret has more.
  const takesSecret = (await binaryVersion(commands, signal)) >= 140000
  const password = takesSecret ? await scramSecret(superuser.password) : superuser.password
  return withScratchFolder(
    { prefix: 'matriarch-initdb-', files: { password }, places: passwordPlaces(config) },
    (folder) => initdb([`--pwfile=${join(folder, 'password')}`]),
  )
}

/** Turns data checksums on unless the user declines them. initdb itself knows `no-data-checksums` only from PostgreSQL 18 on. */
async function withChecksums(
  { bootstrap }: Config,
  args: readonly string[],
  commands: Commands,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const others = args.filter((one) => !/^--(no-)?data-checksums$/.test(one))
  const isDeclined =
    args.includes('--no-data-checksums') ||
    (isObject(bootstrap?.initdb) && parseBool(bootstrap.initdb['data-checksums']) === false)
  if (!isDeclined) return [...others, '--data-checksums']
  return (await binaryVersion(commands, signal)) >= 180000 ? [...others, '--no-data-checksums'] : others
}

/*
 * By itself initdb trusts every account of the host, in lines that precede those of `bootstrap.pg_hba`. Unless the
 * user's options choose a method, the new database asks for passwords, and admits the agent's own account by `peer`.
 */

export function choosesMethod(args: readonly string[], type: 'local' | 'host'): boolean {
  return args.some((one) => one.startsWith('--auth=') || one.startsWith(`--auth-${type}=`))
}

/** The options for the methods that the user's `args` leave open. */
function accessArguments({ postgresql }: Config, args: readonly string[]): readonly string[] {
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
async function admitOwnAccount(config: Config, args: readonly string[]): Promise<void> {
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
