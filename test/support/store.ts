import { STORE_KINDS, type StoreKind } from '../harness/store.ts'

/** The DCS that acceptance tests run on. `MATRIARCH_TEST_DCS` chooses it, and the default is `etcd3`. */
export function testStore(): StoreKind {
  const wanted = process.env['MATRIARCH_TEST_DCS'] ?? 'etcd3'
  const kind = STORE_KINDS.find((one) => one === wanted)
  if (!kind) throw new Error(`MATRIARCH_TEST_DCS=${wanted}: not one of ${STORE_KINDS.join(', ')}`)
  return kind
}
