// Where the test of the alerts takes promtool from. The package is unpacked only: installed, it would start a Prometheus.
import { spawnSync } from 'node:child_process'
import { delimiter, join } from 'node:path'
import { olderPackage } from './older-package.mjs'

const RELEASES = { Debian: 'bookworm', Ubuntu: 'jammy' }

/** @returns a PATH with promtool in it; where it cannot be had, one line says why and the PATH stays as it is */
export function pathWithPromtool() {
  const { PATH } = process.env
  if (spawnSync('promtool', ['--version'], { stdio: 'ignore' }).status === 0) return PATH
  try {
    return `${PATH}${delimiter}${join(olderPackage('prometheus', RELEASES), 'usr/bin')}`
  } catch (error) {
    process.stdout.write(`    no promtool here: ${error.message}\n`)
    return PATH
  }
}
