// Sets up the "demanding site", a cluster with what production databases have and a new one lacks: session defaults, triggers, long transactions, and
// tools that rewrite the configuration.
import { join } from 'node:path'
import type { Member } from '../../harness/member.ts'
import { signalAll } from '../../harness/processes.ts'
import { Session } from '../../harness/sql.ts'
import type { End } from '../gray-faults.ts'
import { asServerUser } from '../host-faults.ts'
import { APPLICATION } from '../tables.ts'
import { type Round, SERVER_DEFAULTS, type ServerDefault } from './schedule.ts'

const LIMIT_MS = 30_000

/** The application and the administrator override the server's defaults. */
const OVERRIDES = {
  default_transaction_isolation: 'read committed',
  default_transaction_read_only: 'off',
  'site.audit_logins': 'off',
  statement_timeout: '0',
  idle_in_transaction_session_timeout: '0',
}
const FOR_ALL_ROLES = {
  statement_timeout: '2s',
  lock_timeout: '1s',
  idle_in_transaction_session_timeout: '5s',
  idle_session_timeout: '15s',
}
const TRIGGERS = `
  CREATE SCHEMA site;
  CREATE TABLE site.audit (who name, what text);
  CREATE FUNCTION site.audit() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN
    IF NOT pg_is_in_recovery() AND (tg_event <> 'login' OR current_setting('site.audit_logins', true) = 'on') THEN
      INSERT INTO site.audit VALUES (session_user, tg_tag);
    END IF; END $$;
  CREATE EVENT TRIGGER audit_ddl ON ddl_command_end EXECUTE FUNCTION site.audit();
  DO $$ BEGIN IF current_setting('server_version_num')::int >= 170000 THEN
    EXECUTE 'CREATE EVENT TRIGGER audit_login ON login EXECUTE FUNCTION site.audit()';
  END IF; END $$`

/**
 * This script rewrites the configuration files as Ansible's modules do: it moves or removes comments, sorts rules, enforces one setting, and replaces
 * the files.
 */
const REWRITE = `set -e; cd "$1"; umask 077
  LC_ALL=C sort -u pg_hba.conf > rewritten; sync rewritten; mv rewritten pg_hba.conf
  { sed -e '/^#/d' -e '/^work_mem/d' postgresql.conf; echo 'work_mem = 5MB'; } > rewritten
  sync rewritten; mv rewritten postgresql.conf; sync .`

export function setUpSite(primary: Member): Promise<void> {
  const alter = (role: string, settings: Readonly<Record<string, string>>): readonly string[] =>
    Object.entries(settings).map(([name, value]) => `ALTER ROLE ${role} SET ${name} = '${value}'`)
  return administer(primary, [TRIGGERS, ...alter(APPLICATION.user, OVERRIDES), ...alter('ALL', FOR_ALL_ROLES)])
}

/** @returns a function that ends the open transaction */
export async function prepareRound(members: readonly Member[], primary: Member, round: Round): Promise<End> {
  const name = round.serverDefault
  for (const member of members) {
    await asServerUser(REWRITE, [member.dataDir])
    await administer(member, name === null ? [] : [`ALTER SYSTEM SET ${name} = '${SERVER_DEFAULTS[name]}'`])
  }
  if (!round.hasSubtransactions) return () => {}
  // This transaction stays open with more than 64 subtransactions. A standby that starts from the checkpoint below accepts no connection until it has
  // ended.
  const session = await administratorOf(primary)
  await session.query(`BEGIN; ${'SAVEPOINT s; INSERT INTO site.audit DEFAULT VALUES;'.repeat(100)}`, [], LIMIT_MS)
  for (const member of new Set([primary, ...members])) await administer(member, ['CHECKPOINT'])
  return () => session.destroy()
}

/** Edits postgresql.auto.conf directly, because the server may be down or have no connection left. */
export async function resetDefault(member: Member, name: ServerDefault): Promise<void> {
  const script = '[ ! -f "$1" ] || { sed -i "/^$2 /d" "$1" && sync "$1" "$(dirname "$1")"; }'
  await asServerUser(script, [join(member.dataDir, 'postgresql.auto.conf'), name])
  const postmaster = member.postmasterPid()
  if (postmaster !== null) signalAll([postmaster], 'SIGHUP')
}

/** Runs the statements and reloads. */
async function administer(member: Member, statements: readonly string[]): Promise<void> {
  const session = await administratorOf(member)
  try {
    for (const sql of [...statements, 'SELECT pg_reload_conf()']) await session.query(sql, [], LIMIT_MS)
  } finally {
    session.destroy()
  }
}

function administratorOf({ server }: Member): Promise<Session> {
  const escaped = Object.entries(OVERRIDES).map(([name, value]) => [name, value.replace(' ', '\\ ')] as const)
  return Session.open({ ...server, settings: Object.fromEntries(escaped) }, LIMIT_MS)
}
