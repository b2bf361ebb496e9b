import { createHash, createHmac } from 'node:crypto'
// @ts-expect-error -- the driver declares no types for its parts
import untyped from 'pg/lib/crypto/utils.js'

/** What the driver's SCRAM computes with. Its own functions use Web Crypto, where each call is several jobs for the thread pool. */
interface Hashes {
  deriveKey(password: string, salt: Uint8Array, iterations: number): Promise<Uint8Array>
  hmacSha256(key: Uint8Array, text: string): Promise<Uint8Array>
  sha256(data: Uint8Array): Promise<Uint8Array>
}

/** An agent logs in as a few users. */
const KEPT = 8

/**
 * Makes a repeated login cheap: an agent tests one in each cycle, and a failover waits for several. The salted password is kept, as
 * RFC 5802 permits.
 */
export function speedUpScram(): void {
  const hashes = untyped as Hashes
  const derive = hashes.deriveKey.bind(hashes)
  const salted = new Map<string, Uint8Array>()
  hashes.deriveKey = async (password, salt, iterations) => {
    const key = createHash('sha256')
      .update(JSON.stringify([password, [...salt], iterations]))
      .digest('base64')
    const found = salted.get(key) ?? new Uint8Array(await derive(password, salt, iterations))
    if (!salted.has(key) && salted.size >= KEPT) salted.clear()
    salted.set(key, found)
    return found
  }
  hashes.hmacSha256 = (key, text) => Promise.resolve(createHmac('sha256', key).update(text).digest())
  hashes.sha256 = (data) => Promise.resolve(createHash('sha256').update(data).digest())
}
