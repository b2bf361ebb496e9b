/*
 * The `pg` driver answers whatever authentication a server asks for, so a false server could ask for the password in cleartext. This enforces libpq's
 * `channel_binding` and `require_auth`, which forbid that.
 */

import { pbkdf2 } from 'node:crypto'
import { promisify } from 'node:util'
import type pg from 'pg'
import { allowedMethods, type AuthenticationMethod as Method } from '../cluster/connections/libpq-security.ts'
import { hmac, isAscii, preparedPassword, scramKeys } from './scram-keys.ts'

/** libpq's `channel_binding` and `require_auth`. */
export interface AuthenticationPolicy {
  readonly channelBinding: 'disable' | 'prefer' | 'require'
  /** `null` allows any method. */
  readonly methods: readonly Method[] | null
}

export const ANY_AUTHENTICATION: AuthenticationPolicy = { channelBinding: 'prefer', methods: null }

/** @param keywords must have passed `invalidKeyword` */
export function authenticationPolicy(keywords: Readonly<Record<string, string>>): AuthenticationPolicy {
  const { channel_binding: binding, require_auth: required } = keywords
  return {
    channelBinding: binding === 'disable' || binding === 'require' ? binding : 'prefer',
    methods: required ? allowedMethods(required) : null,
  }
}

/** A message of the server, by the driver's name for it. */
export interface ServerMessage {
  readonly name: string
  readonly mechanisms?: readonly string[]
}

/** Follows one login. Each message is judged before the driver answers it, so a refused method never gets the password. */
export class AuthenticationCheck {
  readonly #policy: AuthenticationPolicy
  readonly #isTls: boolean
  #state: 'not asked' | 'in SCRAM' | 'answered' = 'not asked'

  constructor(policy: AuthenticationPolicy, isTls: boolean) {
    this.#policy = policy
    this.#isTls = isTls
  }

  /** @returns why the connection must end here, or `null` if the login may go on */
  refusal({ name, mechanisms = [] }: ServerMessage): string | null {
    switch (name) {
      case 'authenticationCleartextPassword':
        this.#state = 'answered'
        return this.#judge('password', 'the server asks for a cleartext password')
      case 'authenticationMD5Password':
        this.#state = 'answered'
        return this.#judge('md5', 'the server asks for an MD5 password')
      case 'authenticationSASL': {
        this.#state = 'in SCRAM'
        const isBound = this.#isTls && mechanisms.includes('SCRAM-SHA-256-PLUS')
        const fact = `the server asks for SCRAM${isBound ? '' : this.#isTls ? ' without channel binding' : ' without TLS'}`
        return this.#judge('scram-sha-256', fact, isBound)
      }
      case 'authenticationSASLFinal':
        // The driver verifies the server's signature, and fails the login otherwise.
        if (this.#state === 'in SCRAM') this.#state = 'answered'
        return null
      case 'authenticationOk':
      case 'readyForQuery':
        return this.#state === 'answered' ? null : this.#judge('none', 'the server did not complete authentication')
      default:
        return null
    }
  }

  /** `channel_binding=require` admits only SCRAM that is bound to TLS. That rules out cleartext, MD5, `trust` and Unix sockets. */
  #judge(method: Method, fact: string, isBound = false): string | null {
    const { channelBinding, methods } = this.#policy
    if (channelBinding === 'require' && !isBound) return `channel_binding=require, but ${fact}`
    return methods === null || methods.includes(method)
      ? null
      : `require_auth allows ${methods.join(', ')}, but ${fact}`
  }
}

/** What the driver has beyond its declared types. */
interface Driver {
  readonly saslSession: { readonly clientNonce: string; serverSignature: string }
  readonly connection: pg.Connection & { sendSCRAMClientFinalMessage: (text: string) => void }
}

/**
 * The driver normalizes every password, whereas PostgreSQL hashes one that SASLprep refuses as it is. So for a password
 * outside ASCII this replaces the driver's proof, and the signature that the driver expects from the server.
 */
export function proveAsLibpq(client: pg.Client): void {
  const { password } = client
  if (typeof password !== 'string' || isAscii(password)) return
  const driver = client as unknown as Driver
  const { connection } = driver
  const send = connection.sendSCRAMClientFinalMessage.bind(connection)
  let challenge = ''
  connection.on('authenticationSASLContinue', ({ data }: { readonly data: string }) => (challenge = data))
  // The driver has checked the challenge by now, including its number of iterations.
  const prove = async (answer: string): Promise<void> => {
    const field = (name: string): string => new RegExp(`(?:^|,)${name}=([^,]*)`).exec(challenge)?.[1] ?? ''
    const salt = Buffer.from(field('s'), 'base64')
    const prepared = await preparedPassword(password)
    const keys = scramKeys(await promisify(pbkdf2)(prepared, salt, Number(field('i')), 32, 'sha256'))
    const withoutProof = answer.slice(0, answer.lastIndexOf(',p='))
    const exchange = `n=*,r=${driver.saslSession.clientNonce},${challenge},${withoutProof}`
    const proof = hmac(keys.stored, exchange).map((byte, at) => byte ^ keys.client.readUInt8(at))
    driver.saslSession.serverSignature = hmac(keys.server, exchange).toString('base64')
    send(`${withoutProof},p=${Buffer.from(proof).toString('base64')}`)
  }
  connection.sendSCRAMClientFinalMessage = (answer) =>
    void prove(answer).catch((error: unknown) => connection.emit('error', error))
}
