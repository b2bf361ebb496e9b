/** Re-exported for the tests of modules that may not import the harness. */
export { Consul, consulBinary } from '../harness/consul.ts'
