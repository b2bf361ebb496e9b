import { pbkdf2 } from 'node:crypto'
import { promisify } from 'node:util'
import type pg from 'pg'
import { hmac, isAscii, preparedPassword, scramKeys } from './scram-keys.ts'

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
