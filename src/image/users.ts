/**
 * Reads the names and passwords of the superuser, the replication user and the optional admin role from the container's variables. The
 * configuration that the user has supplied (`userConfig`) may name the first two instead.
 */
import type { JsonObject } from '../cluster/text/json.ts'
import { sectionAt } from '../config/document-path.ts'
import type { Variables } from './variables.ts'

/** An entry of `postgresql.authentication`, with `password` or `password_file`. */
export interface User extends JsonObject {
  readonly username: string
}

export interface Users {
  readonly superuser: User
  readonly replication: User
  /** A role that may create roles and databases, or `null` if none is wanted. */
  readonly admin: { readonly username: string; readonly password: string } | null
}

/** These are Spilo's default passwords. They are public, so the image only mentions them in its error and never uses them by default. */
const SPILO_PASSWORDS = { SUPERUSER: 'zalando', STANDBY: 'standby' }

export function readUsers(variables: Variables, userConfig: JsonObject): Users {
  const password = variables.text('PGPASSWORD_ADMIN')
  const configured = (user: string): JsonObject => sectionAt(userConfig, ['postgresql', 'authentication', user])
  return {
    superuser: readUser(variables, 'SUPERUSER', 'postgres', configured('superuser')),
    replication: readUser(variables, 'STANDBY', 'standby', configured('replication')),
    admin: password === null ? null : { username: variables.word('PGUSER_ADMIN') ?? 'admin', password },
  }
}

/**
 * Turns the variables `NAME` and `NAME_FILE` into the keys `password` and `password_file`. Only the path is passed on, so that a reload of the agent
 * reads a new value. The agent also decides between the two.
 */
export function passwordKeys(variables: Variables, name: string): JsonObject {
  const [password, file] = [variables.text(name), variables.text(`${name}_FILE`)]
  return { ...(password === null ? {} : { password }), ...(file === null ? {} : { password_file: file }) }
}

function readUser(
  variables: Variables,
  name: keyof typeof SPILO_PASSWORDS,
  defaultName: string,
  given: JsonObject,
): User {
  const variable = `PGPASSWORD_${name}`
  const keys = passwordKeys(variables, variable)
  if (![keys, given].some((one) => typeof one['password'] === 'string' || typeof one['password_file'] === 'string'))
    variables.problems.push(
      `${variable}: is not set, nor is ${variable}_FILE; all members need the same password; Spilo's default was '${SPILO_PASSWORDS[name]}'`,
    )
  const username = variables.word(`PGUSER_${name}`) ?? given['username']
  return { username: typeof username === 'string' ? username : defaultName, ...keys }
}
