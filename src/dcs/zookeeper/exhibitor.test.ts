import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { LogBook, systemClock } from '../../../test/support/real.ts'
import { pollUntil } from '../../ports/clock.ts'
import { Exhibitor } from './exhibitor.ts'

const [A, B, C] = ['127.0.0.1', '127.0.0.2', '127.0.0.3'] as const
const listing = (...servers: readonly string[]): string => JSON.stringify({ servers, port: 2181 })

/** Starts three Exhibitor instances on the same port of three addresses. An instance without an entry in `bodies` hangs. */
async function instances(t: TestContext, hosts: readonly string[], bodies: Record<string, string>) {
  let port = 0
  let requests = 0
  for (const host of [A, B, C]) {
    const server = createServer((_, response) => {
      requests++
      if (host in bodies) response.end(bodies[host])
    })
    await new Promise<void>((resolve) => server.listen(port, host, resolve))
    port = (server.address() as AddressInfo).port
    t.after(() => server.close().closeAllConnections())
  }
  const stop = new AbortController()
  t.after(() => stop.abort())
  const { signal } = stop
  const deps = { clock: systemClock, log: new LogBook(), userAgent: 'test' }
  const exhibitor = new Exhibitor({ hosts, port, pollMs: 10 }, deps)
  const shown = async (): Promise<string> => {
    const servers = await exhibitor.servers(signal)
    return typeof servers === 'string' ? servers : servers.map(({ host }) => host).join()
  }
  const until = async (probe: () => boolean | Promise<boolean>): Promise<void> =>
    assert.ok(await pollUntil(systemClock, { everyMs: 5, limitMs: 20_000, signal }, probe))
  return { shown, until, requests: () => requests, follow: () => void exhibitor.follow(signal) }
}

test('a hung Exhibitor instance does not keep the server list of another instance from being used', async (t) => {
  const { shown } = await instances(t, [A, B], { [B]: listing(C, B) })
  assert.equal(await shown(), `${B},${C}`)
})

test('the server list of most Exhibitor instances wins over the outdated list of a removed instance, and the last list is kept while no instance answers', async (t) => {
  const bodies = { [A]: listing(A, B), [B]: listing(B, C), [C]: listing(C, B) }
  const { shown, until, follow, requests } = await instances(t, [A], bodies)
  assert.equal(await shown(), `${A},${B}`)
  follow()
  await until(async () => (await shown()) === `${B},${C}`)
  Object.assign(bodies, { [A]: '', [B]: '', [C]: listing(C) })
  await until(async () => (await shown()) === C)
  bodies[C] = ''
  const before = requests()
  await until(() => requests() > before + 6)
  assert.equal(await shown(), C)
})

test('an invalid answer from Exhibitor is rejected, and the error says what is wrong with it', async (t) => {
  const bodies = { [A]: '' }
  const { shown } = await instances(t, [A], bodies)
  for (const [body, reason] of [
    ['<html>', /not a JSON object/],
    [listing(), /"servers" is not/],
    [listing(A, 'a/b'), /"servers" is not/],
    [`{"servers":["${A}"],"port":1.5}`, /"port" is not/],
    [' '.repeat(70_000), /longer than/],
  ] as const) {
    bodies[A] = body
    assert.match(await shown(), reason)
  }
})
