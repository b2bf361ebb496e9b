// Programs that only conda-forge has. micromamba installs them, and has to be there.
import { join } from 'node:path'
import { cached } from './cache.ts'
import { output, runs } from './command.ts'

/** @returns the program of the S3 server; fetched on first use */
export function seaweedFs(): string {
  const version = '4.18'
  const root = cached(`seaweedfs-${version}`, (making) => {
    if (!runs('micromamba', '--version')) throw new Error('install micromamba, or set WEED to the program of SeaweedFS')
    install(join(making, 'env'), `seaweedfs=${version}`)
  })
  return join(root, 'env/bin/weed')
}

/** @returns the folder with the control plane and kubectl of the oldest version in docs/limits.md#supported-versions; fetched on first use */
export function oldestKubernetes(): string {
  const version = '1.30'
  const root = cached(`kubernetes-${version}`, (making) => {
    if (!runs('micromamba', '--version')) throw new Error('install micromamba')
    install(join(making, 'env'), `kubernetes-server=${version}`, `kubernetes-client=${version}`)
  })
  return join(root, 'env/bin')
}

/** @returns the machine's Go, or else one that is installed into this folder */
export function goCompiler(folder: string): string {
  // From 1.21 on, Go fetches the toolchain that a module asks for. Debian 12 has 1.19.
  if (runs('go', 'version') && Number(/ go1\.(\d+)/.exec(output('go', ['version']))?.[1]) >= 21) return 'go'
  if (!runs('micromamba', '--version')) throw new Error('install Go 1.21 or later, or micromamba')
  install(folder, 'go-nocgo')
  return join(folder, 'bin/go')
}

function install(prefix: string, ...specifications: readonly string[]): void {
  // The files are copied, because links would point into a package cache in a home that the servers' user cannot enter.
  const options = ['--quiet', '--yes', '--always-copy', '--override-channels', '--channel', 'conda-forge']
  output('micromamba', ['create', ...options, '--prefix', prefix, ...specifications])
}
