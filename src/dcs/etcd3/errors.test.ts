import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  classifyEtcdError,
  type EtcdErrorClass,
  errorFrom,
  isLeaseNotFound,
  needsToken,
  readServerError,
  serverError,
} from './errors.ts'

test('3.2 an error answer is classified by its text first, and then by its code', () => {
  const table: readonly [status: number, body: string, expected: EtcdErrorClass][] = [
    [
      404,
      '{"error":"etcdserver: requested lease not found","message":"etcdserver: requested lease not found","code":5}',
      'refused',
    ],
    [403, '{"error":"etcdserver: permission denied","code":7}', 'needs-login'],
    [400, '{"error":"etcdserver: user name is empty","code":3}', 'needs-login'],
    [401, '{"error":"etcdserver: invalid auth token","code":16}', 'needs-login'],
    [400, '{"error":"etcdserver: revision of auth store is old","code":3}', 'needs-login'],
    [400, '{"error":"etcdserver: authentication failed, invalid user ID or password","code":3}', 'refused'],
    [412, '{"error":"etcdserver: authentication is not enabled","code":9}', 'refused'],
    [503, '{"error":"etcdserver: no leader","message":"etcdserver: no leader","code":14}', 'elsewhere'],
    [503, '{"error":"etcdserver: request timed out","code":14}', 'elsewhere'],
    [503, '{"error":"etcdserver: leader changed","code":14}', 'elsewhere'],
    [504, '{"error":"context deadline exceeded","code":2}', 'later'],
    [504, '{"Error":"context deadline exceeded","Code":4}', 'later'],
    [412, '{"error":"etcdserver: not leader","code":9}', 'later'],
    [429, '{"error":"etcdserver: too many requests","code":8}', 'later'],
    [429, '{"error":"etcdserver: mvcc: database space exceeded","code":8}', 'refused'],
    [400, '{"error":"etcdserver: duplicate key given in txn request","code":3}', 'refused'],
    [500, '{"error":"etcdserver: not a primary lessor","message":" not a primary lessor ","code":2}', 'elsewhere'],
    [500, '{"error":"something","code":2}', 'unclear'],
    [400, '{"error":{"grpc_code":14,"http_code":503,"message":"etcdserver: no leader"}}', 'elsewhere'],
    [400, '{"error":{"code":7,"message":"denied by policy"}}', 'refused'],
    [500, '', 'unclear'],
    [500, '{"error":"etcdserver: no lea', 'unclear'],
    [403, '<html>Forbidden</html>', 'unclear'],
    [429, 'Too Many Requests', 'later'],
    [502, 'Bad Gateway', 'elsewhere'],
    [503, '', 'elsewhere'],
    [504, 'upstream', 'elsewhere'],
    [404, '404 page not found', 'unclear'],
  ]
  for (const [status, body, expected] of table) {
    assert.equal(classifyEtcdError(readServerError(status, body)), expected, `${status} ${body}`)
  }
})

test('a cancel reason of a watch in the long form "rpc error: code = ... desc = ..." is parsed', () => {
  const error = serverError('rpc error: code = Unauthenticated desc = etcdserver: invalid auth token')
  assert.ok(needsToken(error))
  assert.equal(error.code, 16)
  assert.ok(isLeaseNotFound(serverError('etcdserver: requested lease not found ')))
})

test('an answer without an error field is not parsed as an error', () => {
  for (const odd of [undefined, null, [], 'x', {}, { header: {} }]) assert.equal(errorFrom(odd as never), null)
})

test('a plain 404 names the setting of the JSON gateway, and a 404 of the gateway itself does not', () => {
  assert.match(readServerError(404, '404 page not found\n').message, /page not found .*enable-grpc-gateway/)
  assert.equal(readServerError(404, '{"error":"no such lease","code":5}').message, 'no such lease')
})
