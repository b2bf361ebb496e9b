import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { test } from 'node:test'
import { budgetOf } from '../../ports/clock.ts'
import { systemClock } from '../../system/clock.ts'
import { isServerError, sqlConnector } from './connection.ts'
import { failureText, type SqlFailure } from './sql.ts'

async function loginAnsweredWith(bytes: string, sslmode = 'disable'): Promise<SqlFailure> {
  const server = createServer((socket) => socket.on('error', () => {}).once('data', () => socket.end(bytes)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const port = String((server.address() as AddressInfo).port)
  const connection = sqlConnector(systemClock).connection({ host: '127.0.0.1', port, user: 'app', sslmode })
  const outcome = await connection.open(budgetOf(systemClock, 30_000, new AbortController().signal))
  server.close()
  assert.ok(outcome?.kind === 'unreachable')
  return outcome
}

test('the error of a postmaster that cannot fork, which comes in protocol 2, keeps its text with and without TLS', async () => {
  const text = 'could not fork new process for connection: Resource temporarily unavailable'
  for (const sslmode of ['disable', 'prefer', 'require']) {
    const failure = await loginAnsweredWith(`E${text}\n\0`, sslmode)
    assert.deepEqual([isServerError(failure), failureText(failure)], [true, text])
  }
})

test('a server that is starting up has sent an error, and a proxy that only closes the connection has not', async () => {
  const fields = 'SFATAL\0C57P03\0Mthe database system is starting up\0\0'
  const starting = await loginAnsweredWith(`E\0\0\0${String.fromCharCode(fields.length + 4)}${fields}`)
  assert.deepEqual([isServerError(starting), starting.sqlState], [true, '57P03'])
  assert.equal(isServerError(await loginAnsweredWith('')), false)
})
