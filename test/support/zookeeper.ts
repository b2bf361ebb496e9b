/** For the tests of rooms that may not see the lab. */
export { ZooKeeperServer, zooKeeperJars } from '../harness/zookeeper.ts'
