// Programs that only conda-forge has. micromamba installs them, and has to be there.
import { join } from 'node:path'
import { cached } from './cache.ts'
import { output, runs } from './command.ts'

/** @returns the program of the S3 server; fetched on first use */
export function seaweedFs(): string {
  const version = '4.18'
  const root = cached(`seaweedfs-${version}`, (making) => {
    if (!runs('micromamba', '--version')) throw new Error('install micromamba, or set WEED to the program of SeaweedFS')
    // Copies, not links into a package cache in a home that the servers' user cannot enter.
    const options = ['--quiet', '--yes', '--always-copy', '--override-channels', '--channel', 'conda-forge']
    output('micromamba', ['create', ...options, '--prefix', join(making, 'env'), `seaweedfs=${version}`])
  })
  return join(root, 'env/bin/weed')
}
