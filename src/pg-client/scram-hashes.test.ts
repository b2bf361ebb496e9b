import assert from 'node:assert/strict'
import crypto from 'node:crypto'
import { test } from 'node:test'
// @ts-expect-error -- the driver declares no types for its parts
import sasl from 'pg/lib/crypto/sasl.js'
import { speedUpScram } from './scram-hashes.ts'

/** The state of the driver after the first message of the server. */
async function proof(password: string, salt = 'W22ZaJ0SNY7soEsUEjb6gQ==', iterations = 4096): Promise<unknown> {
  const session = { mechanism: 'SCRAM-SHA-256', clientNonce: 'rOprNGfwEbeRWgbNEkqO', message: 'SASLInitialResponse' }
  await sasl.continueSession(session, password, `r=rOprNGfwEbeRWgbNEkqO%hvYD,s=${salt},i=${iterations}`)
  return session
}

test('the driver answers as before, and salts a password once for each salt and count', async (t) => {
  const proofs = async (): Promise<unknown[]> => [
    await proof('pencil'),
    await proof('pencil'),
    await proof('pén cil'),
    await proof('pencil', 'AAAA'),
    await proof('pencil', undefined, 4097),
  ]
  const expected = await proofs()
  speedUpScram()
  const derived = t.mock.method(crypto.webcrypto.subtle, 'deriveBits')
  assert.deepEqual(await proofs(), expected)
  assert.equal(derived.mock.callCount(), 4)
})
