import type { JsonObject } from '../cluster/text/json.ts'
import { isObject } from '../cluster/text/json.ts'
import type { Variables } from './variables.ts'

export interface User extends JsonObject {
  readonly username: string
  readonly password: string
}

export interface Users {
  readonly superuser: User
  readonly replication: User
  /** A role that may create roles and databases, or `null` if none is wanted. */
  readonly admin: User | null
}

/** These are Spilo's default passwords. They are public, so the image only mentions them in its error and never uses them by default. */
const KNOWN = { SUPERUSER: 'zalando', STANDBY: 'standby' }

export function readUsers(variables: Variables, user: JsonObject): Users {
  return {
    superuser: readUser(variables, 'SUPERUSER', 'postgres', configured(user, 'superuser')),
    replication: readUser(variables, 'STANDBY', 'standby', configured(user, 'replication')),
    admin:
      variables.text('PGPASSWORD_ADMIN') === null ? null : readUser(variables, 'ADMIN', 'admin', { username: 'admin' }),
  }
}

function readUser(variables: Variables, name: string, otherwise: string, given: JsonObject): User {
  const [userVariable, passwordVariable] = [`PGUSER_${name}`, `PGPASSWORD_${name}`]
  const password = variables.text(passwordVariable) ?? given['password']
  if (typeof password !== 'string') {
    const known = name === 'ADMIN' ? '' : `; Spilo's default was '${KNOWN[name as keyof typeof KNOWN]}'`
    variables.problems.push(`${passwordVariable}: is not set; all members need the same password${known}`)
  }
  const username = variables.word(userVariable) ?? given['username']
  return {
    username: typeof username === 'string' ? username : otherwise,
    password: typeof password === 'string' ? password : '',
  }
}

/** Reads a user's entry from `postgresql.authentication` of the user-supplied configuration. */
function configured(user: JsonObject, role: string): JsonObject {
  const found = ['postgresql', 'authentication', role].reduce<JsonObject>((inner, key) => {
    const next = inner[key]
    return isObject(next) ? next : {}
  }, user)
  return found
}
