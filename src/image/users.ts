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
  /** A role that may make roles and databases; `null`: none is wanted. */
  readonly admin: User | null
}

/** What Spilo takes where nothing is said. Everybody knows them, so they have to be asked for by name. */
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

/** What `postgresql.authentication` of the user's own document says. */
function configured(user: JsonObject, role: string): JsonObject {
  const found = ['postgresql', 'authentication', role].reduce<JsonObject>((inner, key) => {
    const next = inner[key]
    return isObject(next) ? next : {}
  }, user)
  return found
}
