/*
 * The SQL that creates the superuser, the replication user and the rewind user, and sets their passwords without leaving those in the server's log.
 */
import { dollarQuoted, quoteIdentifier, quoteLiteral } from '../../cluster/text/sql.ts'
import type { Config, PgUser } from '../../config/types.ts'
import { isSameUser } from '../connection/credentials.ts'

/** The rewind user may read what pg_rewind reads, nothing else (spec postgres.md 4.4). */
export const REWIND_FUNCTIONS: readonly string[] = [
  'pg_ls_dir(text, boolean, boolean)',
  'pg_stat_file(text, boolean)',
  'pg_read_binary_file(text)',
  'pg_read_binary_file(text, bigint, bigint, boolean)',
]

/**
 * Turns off, for the rest of the session, each setting by which this server could record a statement that has a password in it. The join
 * leaves out the settings that its version or its extensions lack.
 */
export const STOP_RECORDING = `SELECT pg_catalog.set_config(name, silent, false) FROM pg_catalog.pg_settings JOIN (VALUES
  ('log_min_duration_sample', '-1'), ('log_min_duration_statement', '-1'), ('log_min_error_statement', 'panic'),
  ('log_statement', 'none'), ('log_transaction_sample_rate', '0'), ('pg_stat_statements.track', 'none'), ('pgaudit.log', 'none'),
  ('track_activities', 'off')) AS wanted (name, silent) USING (name)`

export interface RoleStatements {
  /** Messages name the role instead of quoting the statements, which contain its password. */
  readonly role: string
  readonly statements: readonly string[]
}

/** Gives the hash that a statement has in place of a role's password. */
export type PasswordEncoder = (password: string, role: string) => Promise<string>

export async function superuserStatements(config: Config, secret: PasswordEncoder): Promise<RoleStatements | null> {
  const { superuser } = config.postgresql
  return superuser.username && superuser.password !== null ? createOrAlter(superuser, ['SUPERUSER'], secret) : null
}

/** The users that replicas need. */
export async function replicaUserStatements(config: Config, secret: PasswordEncoder): Promise<RoleStatements[]> {
  const { replication, rewind, superuser } = config.postgresql
  const wanted: RoleStatements[] = []
  if (replication.username) wanted.push(await createOrAlter(replication, ['REPLICATION'], secret))
  if (rewind?.username && !isSameUser(rewind, superuser)) {
    const { role, statements } = await createOrAlter(rewind, [], secret)
    const grants = REWIND_FUNCTIONS.map(
      (one) => `GRANT EXECUTE ON function pg_catalog.${one} TO ${quoteIdentifier(rewind.username ?? '')}`,
    )
    wanted.push({ role, statements: [...statements, ...grants] })
  }
  return wanted
}

/**
 * Gives a role these attributes and its password, whether it exists or not. The password stays outside the DO block, because PostgreSQL
 * logs a statement that fails inside one. The commit waits for no standby, since the standbys may need this role to connect.
 */
export async function createOrAlter(
  user: PgUser,
  attributes: readonly string[],
  secret: PasswordEncoder,
): Promise<RoleStatements> {
  const role = user.username ?? ''
  const name = quoteIdentifier(role)
  // An empty password is not hashed, because it tells PostgreSQL to remove the password.
  const hash = user.password && (await secret(user.password, role))
  const password = hash === null ? [] : ['PASSWORD', quoteLiteral(hash)]
  const statements = [
    STOP_RECORDING,
    'BEGIN',
    'SET LOCAL synchronous_commit TO local',
    `DO ${dollarQuoted(`BEGIN CREATE ROLE ${name}; EXCEPTION WHEN duplicate_object THEN NULL; END`, 'role')}`,
    ['ALTER ROLE', name, 'LOGIN', ...attributes, ...password].join(' '),
    'COMMIT',
  ]
  return { role, statements }
}
