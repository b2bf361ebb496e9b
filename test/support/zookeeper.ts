/** Re-exported for the tests of modules that may not import the harness. */
export { ZooKeeperServer, zooKeeperJars } from '../harness/zookeeper.ts'
