import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Clock } from '../../ports/clock.ts'
import { discover, fallBackToHosts } from './discovery.ts'

/** Runs six rounds of discovery against `url`, and returns the URL schemes that are tried in each round. */
async function rounds(url: string, isAnswering: boolean): Promise<readonly string[]> {
  const tried: string[] = []
  const end = new AbortController()
  const members = {
    seen: [{ state: null, isAnswering, hasBeenAsked: true, isServerUnreachable: false }],
    setDnsAddresses: (urls: readonly string[]): void => {
      if (tried.push([...new Set(urls.map((one) => new URL(one).protocol))].join('')) === 6) end.abort()
    },
  }
  await discover(url, members, { sleep: async () => undefined } as unknown as Clock, end.signal)
  return tried
}

test('an http address that stops answering is tried with https too, but an https address is never tried with http', async () => {
  assert.deepEqual((await rounds('http://127.0.0.1:8008', false)).slice(3), ['http:', 'http:https:', 'http:https:'])
  assert.deepEqual(await rounds('http://127.0.0.1:8008', true), Array(6).fill('http:'))
  assert.deepEqual(await rounds('https://127.0.0.1:8008', false), Array(6).fill('https:'))
})

test('if no configured member answers, the router asks the hosts to which it last sent clients', async () => {
  const asked = async (isAnswering: boolean): Promise<readonly string[]> => {
    const urls: string[] = []
    const members = {
      seen: [{ state: null, isAnswering, hasBeenAsked: true, isServerUnreachable: false }],
      setDnsAddresses: (more: readonly string[]) => void urls.push(...more),
    }
    const places = { configured: ['https://192.0.2.11:8008'], hosts: ['192.0.2.14', '2001:db8::e'] }
    const clock = { sleep: async () => undefined } as unknown as Clock
    await fallBackToHosts(places, members, clock, new AbortController().signal)
    return urls
  }
  assert.deepEqual(await asked(false), ['https://192.0.2.14:8008', 'https://[2001:db8::e]:8008'])
  assert.deepEqual(await asked(true), [])
})
