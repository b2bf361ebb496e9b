import { statSync } from 'node:fs'
import { type UserInfo, userInfo } from 'node:os'

/** Returns the user that libpq logs in as when none is named. It does not read USER, which a supervisor may have left at `root`. */
export function defaultUser(): string {
  return process.env['PGUSER'] || (account()?.username ?? 'postgres')
}

/**
 * Guesses the agent's default PostgreSQL user from another process. It is this process's own user if that owns the data directory, else
 * `postgres`.
 */
export function defaultUserOf(dataDir: string): string {
  try {
    if (statSync(dataDir).uid === process.geteuid?.()) return defaultUser()
  } catch {
    // There is no data directory yet, or this account may not see it.
  }
  return 'postgres'
}

/** The name of the account that runs this process, if it has one. */
export function accountName(): string | null {
  return account()?.username ?? null
}

/** What `~` stands for. */
export function homeDirectory(): string {
  return process.env['HOME'] ?? account()?.homedir ?? '/'
}

/** A container may run as a user who has no entry in passwd. */
function account(): UserInfo<string> | null {
  try {
    return userInfo()
  } catch {
    return null
  }
}
