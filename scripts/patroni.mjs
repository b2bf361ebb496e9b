// Finds the Patroni that the tests run beside our agent: in the Python environment that PATRONI names, or on PyPI. The tests run it as its
// users do, and do not inspect it.
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { PYTHON, pythonEnvironment } from './python.mjs'

const VERSION = '4.1.6'
/** The versions that test/patroni/older.test.ts runs. */
export const OLDER_PATRONIS = ['4.0.7', '3.3.8']

/** @returns the folder of the environment; `{ missing }`: why there is none, in one line */
export function findPatroni(version = VERSION) {
  const given = process.env.PATRONI
  if (version === VERSION && given && existsSync(join(given, 'bin/patroni'))) return { folder: given }
  try {
    const packages = [`patroni[etcd3,consul,zookeeper,raft]==${version}`, 'psycopg[binary]']
    return { folder: pythonEnvironment(`patroni-${version}`, packages) }
  } catch (error) {
    return { missing: error.message }
  }
}

/** @returns {string} the latest version on PyPI */
export function latestPatroni() {
  const words = ['-m', 'pip', 'index', 'versions', 'patroni']
  const { stdout, stderr } = spawnSync(PYTHON, words, { encoding: 'utf8', timeout: 60_000 })
  const version = /^patroni \((\S+)\)/.exec(stdout ?? '')?.[1]
  if (version === undefined) throw new Error(`pip names no version of Patroni: ${stderr}`)
  return version
}
