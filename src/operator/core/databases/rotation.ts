/*
 * Scheduled password rotation, which has two methods. `in place` gives the user a new password, and the old one stops working at once. `new login`
 * creates a role named `USER` plus the date that acts as the user, so that clients with the previous Secret can still log in.
 *
 */

import { type Provision, roleOid } from '../../../cluster/provisioning/provision.ts'
import { quoteIdentifier, quoteLiteral } from '../../../cluster/text/sql.ts'
import type { Texts } from '../kinds/parts.ts'
import type { ClusterSpec, RotationWay } from '../manifest/manifest.ts'
import { EXPORTER_USER } from '../names.ts'
import type { Settings } from '../settings.ts'

const DAY_MS = 86_400_000
/** Rotation names a new login role by adding six digits to the user's name, and a role's name has at most 63 characters. */
export const ROTATED_NAME_MAX = 57

/**
 * Chooses the user's rotation method: the manifest's, or else the operator's default. Members, poolers and exporters read their passwords only when
 * they start, so their users are never rotated on a schedule.
 */
export function rotationWay(user: string, spec: ClusterSpec, settings: Settings): RotationWay {
  if ([settings.super_username, settings.replication_username, spec.pooler?.user].includes(user)) return 'never'
  if (spec.monitoring.exporterImage && user === EXPORTER_USER) return 'never'
  const way = spec.rotation.get(user) ?? (settings.enable_password_rotation ? 'new login' : 'never')
  return way === 'new login' && user.length > ROTATED_NAME_MAX ? 'never' : way
}

/** Tells whether `login` is one of the roles that rotation creates for `user`. */
export function isLoginOf(user: string, login: string): boolean {
  return login.startsWith(user) && /^\d{6}$/.test(login.slice(user.length))
}

export interface SecretChange {
  readonly nextRotation: string
  /** The role to log in as from now on. If this is set, the Secret also gets a new password. */
  readonly username?: string
}

/** Decides how the Secret of a user has to change now, and returns `null` if it can stay. */
export function rotationOf(
  { user, way, secret }: { user: string; way: RotationWay; secret: Texts },
  settings: Settings,
  nowMs: number,
): SecretChange | null {
  if (way === 'never') return null
  const nextRotation = new Date(nowMs + intervalDays(settings) * DAY_MS).toISOString()
  const dueMs = Date.parse(secret['nextRotation'] ?? '')
  // A Secret without a valid date only gets its first one, and keeps its password.
  if (Number.isNaN(dueMs)) return { nextRotation }
  return dueMs > nowMs ? null : { nextRotation, username: way === 'in place' ? user : user + dayOf(nowMs) }
}

/**
 * Creates a login role for a password rotation. Its sessions switch to `user` with `SET role`, so the login owns nothing. Once earlier logins are
 * older than the retention period they are disabled, and the password of `user` itself is removed.
 */
export function loginProvisions(user: string, login: string, settings: Settings, nowMs: number): readonly Provision[] {
  // A login is kept for at least two intervals, because clients may still use it during the interval after its own.
  const keptDays = Math.max(settings.password_rotation_user_retention, 2 * intervalDays(settings))
  const expired = `SELECT rolname FROM pg_roles r JOIN pg_auth_members ON member = r.oid
    WHERE roleid = ${roleOid(user)} AND rolcanlogin AND rolname <> ${quoteLiteral(login)} AND left(rolname, -6) = ${quoteLiteral(user)}
      AND rolname ~ '[0-9]{6}$' AND right(rolname, 6) < '${dayOf(nowMs - keptDays * DAY_MS)}'`
  return [
    {
      isThere: `SELECT FROM pg_roles WHERE rolname = ${quoteLiteral(login)}`,
      make: `CREATE ROLE ${quoteIdentifier(login)} LOGIN IN ROLE ${quoteIdentifier(user)}; ALTER ROLE ${quoteIdentifier(login)} SET role = ${quoteIdentifier(user)}`,
    },
    ...copyUserAttributes(user, login),
    {
      isThere: `SELECT WHERE NOT EXISTS (${expired})`,
      make: `ALTER ROLE ${quoteIdentifier(user)} PASSWORD NULL;
        DO $do$ DECLARE expired name; BEGIN
          FOR expired IN ${expired} LOOP EXECUTE format('ALTER ROLE %I NOLOGIN PASSWORD NULL', expired); END LOOP;
        END $do$`,
    },
  ]
}

/**
 * Copies the user's REPLICATION attribute and settings, such as the search path, to its login role. PostgreSQL takes these from the role that logs
 * in, even if the session then switches to another role.
 */
export function copyUserAttributes(user: string, login: string): readonly Provision[] {
  const settingsOf = (role: string): string =>
    `SELECT setdatabase, setting FROM pg_db_role_setting, unnest(setconfig) setting WHERE setrole = ${roleOid(role)} AND setting !~ '^role='`
  return [
    {
      isThere: `SELECT FROM pg_roles WHERE (rolname, rolreplication) IN ((${quoteLiteral(user)}, false), (${quoteLiteral(login)}, true))`,
      make: `ALTER ROLE ${quoteIdentifier(login)} REPLICATION`,
    },
    {
      isThere: `SELECT WHERE NOT EXISTS (${settingsOf(user)} EXCEPT ${settingsOf(login)})`,
      // The settings are copied as catalog rows, because the user chooses their values, and a list among them cannot be quoted safely in a
      // statement.
      make: `DELETE FROM pg_db_role_setting WHERE setrole = ${roleOid(login)};
        INSERT INTO pg_db_role_setting (setdatabase, setrole, setconfig)
          SELECT setdatabase, ${roleOid(login)}, setconfig FROM pg_db_role_setting WHERE setrole = ${roleOid(user)};
        ALTER ROLE ${quoteIdentifier(login)} SET role = ${quoteIdentifier(user)}`,
    },
  ]
}

function intervalDays(settings: Settings): number {
  return Math.max(1, settings.password_rotation_interval)
}

/** YYMMDD, in UTC. */
function dayOf(ms: number): string {
  return new Date(ms).toISOString().slice(2, 10).replaceAll('-', '')
}
