/** Re-exported for the tests of modules that may not import the harness. */
export { HttpRelay } from '../harness/http-relay.ts'
export { TcpRelay } from '../harness/tcp-relay.ts'
export { Wire } from '../harness/wire.ts'
