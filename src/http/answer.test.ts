import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseAnswer } from './answer.ts'

test('very many interim answers or repeated fields do not overflow the stack', () => {
  const fields = 'Connection: a\r\n'.repeat(30_000)
  const text = `${'HTTP/1.1 100 \r\n\r\n'.repeat(30_000)}HTTP/1.1 200 OK\r\n${fields}Content-Length: 2\r\n\r\n{}`
  assert.deepEqual(parseAnswer(text, false), { kind: 'answer', status: 200, body: '{}', isReusable: true })
})
