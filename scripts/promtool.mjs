// Where the test of the alerts takes promtool from. The package is unpacked only: installed, it would start a Prometheus.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { olderPackage } from './older-package.mjs'

const RELEASES = { Debian: 'bookworm', Ubuntu: 'jammy' }

/** @returns {string[]} the folders to add to the PATH for promtool; none if it is there already @throws if promtool cannot be fetched */
export function promtoolFolders() {
  if (spawnSync('promtool', ['--version'], { stdio: 'ignore' }).status === 0) return []
  return [join(olderPackage('prometheus', RELEASES), 'usr/bin')]
}
