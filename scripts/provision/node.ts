// Other versions of Node.js, from the packages that the npm registry has for them.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { unpackFromRegistry } from '../../packaging/registry.mjs'
import { cached } from './cache.ts'
import { output } from './command.ts'

const PACKAGE = `node-linux-${process.arch}`

interface Shipped {
  readonly version: string
  readonly integrity: Readonly<Record<string, string>>
}

/** @returns the path of the Node.js binary that Matriarch's packages contain */
export function shippedNode(): string {
  const { version, integrity } = JSON.parse(readFileSync('packaging/node.json', 'utf8')) as Shipped
  const wanted = { name: PACKAGE, version, integrity: integrity[process.arch] }
  const folder = cached(`node-${version}`, (making) => unpackFromRegistry(wanted, ['bin/node'], making))
  return join(folder, 'bin/node')
}

/** @param version such as `22` or `20.19.0` */
export function otherNode(version: string): string {
  const folder = cached(`npm-node-${version}`, (making) => {
    output('npm', ['install', '--prefix', making, '--no-save', '--no-audit', '--no-fund', `${PACKAGE}@${version}`])
  })
  return join(folder, 'node_modules', PACKAGE, 'bin/node')
}
