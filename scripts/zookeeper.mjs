// Where the tests take ZooKeeper from: ZOOKEEPER, the machine's own package, or the releases of Debian and Ubuntu whose package is 3.8 or
// later. It needs a Java, which is not fetched.
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { olderPackage } from './older-package.mjs'

const RELEASES = { Debian: 'bookworm', Ubuntu: 'noble' }
/** The Java libraries that the ZooKeeper server loads. The distribution's package depends on many more. */
const PACKAGES = ['libzookeeper-java', 'libslf4j-java', 'libnetty-java', 'libsnappy-java', 'libdropwizard-metrics-java']
const INSTALLED = '/usr/share/java'

/** @returns the folder with its archives (`*.jar`); `{ missing }`: why there is none, in one line */
export function findZooKeeper() {
  if (spawnSync('java', ['-version'], { stdio: 'ignore' }).status !== 0) {
    return { missing: 'it needs java: apt-get install default-jre-headless' }
  }
  const given = [process.env.ZOOKEEPER, INSTALLED].find((folder) => folder && existsSync(join(folder, 'zookeeper.jar')))
  if (given) return { folder: given }
  try {
    return { folder: join(olderPackage('zookeeper', RELEASES, PACKAGES), 'usr/share/java') }
  } catch (error) {
    return { missing: error.message }
  }
}
