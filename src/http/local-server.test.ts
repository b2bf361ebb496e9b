import assert from 'node:assert/strict'
import { request } from 'node:http'
import { test } from 'node:test'
import { type LocalAnswer, type LocalRequest, serveLocally } from './local-server.ts'

const PAGE = { 'X-Matriarch': 'page' }

function statusOf(url: string, headers: Record<string, string>): Promise<number> {
  return new Promise((resolve, reject) => {
    request(url, { headers }, (response) => {
      response.resume()
      resolve(response.statusCode ?? 0)
    })
      .on('error', reject)
      .end()
  })
}

test('the local server answers only requests that come from its own web page and use its secret URL path', async (t) => {
  const end = new AbortController()
  t.after(() => end.abort())
  const asked: string[] = []
  const url = await new Promise<string>((opened, refused) => {
    const answer = async ({ path, query }: LocalRequest): Promise<LocalAnswer> => {
      asked.push(path + query)
      return { status: 200, body: '<img>' }
    }
    serveLocally({ port: 0, pageAt: () => null, opened, answer }, end.signal).catch(refused)
  })
  const answer = await fetch(`${url}a%20b/activity?member=x`, { headers: PAGE })
  assert.deepEqual(
    [answer.status, answer.headers.get('content-type'), asked],
    [200, 'text/plain;charset=utf-8', ['a b/activity?member=x']],
  )
  const { origin } = new URL(url)
  assert.equal(await statusOf(`${origin}/clusters/state`, PAGE), 404)
  assert.equal(await statusOf(`${url}clusters/state`, { ...PAGE, Host: 'evil.example' }), 404)
  assert.equal(await statusOf(`${url}clusters/state`, {}), 403)
  assert.equal(await statusOf(`${url}clusters/state`, { ...PAGE, Origin: 'http://127.0.0.1:1' }), 403)
  assert.equal(asked.length, 1)
  assert.equal(await statusOf(`${url}clusters/state`, { ...PAGE, Origin: origin }), 200)
})
