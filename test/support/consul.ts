/** For the tests of rooms that may not see the lab. */
export { Consul, consulBinary } from '../harness/consul.ts'
