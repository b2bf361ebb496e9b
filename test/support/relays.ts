/** For the tests of rooms that may not see the lab. */
export { HttpRelay } from '../harness/http-relay.ts'
export { TcpRelay } from '../harness/tcp-relay.ts'
export { Wire } from '../harness/wire.ts'
