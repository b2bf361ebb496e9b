import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Image } from './container.ts'
import type { Metadata } from './objects.ts'

export interface Endpoints {
  readonly metadata: Metadata
  readonly subsets?: readonly { readonly addresses?: readonly { readonly ip: string }[] }[]
}

const INSIDE = '/run/service-names'

/** In place of DNS and kube-proxy: all containers share one hosts file, in which the name of a Service has the addresses of its pods. */
export function withServiceNames(image: Image, folder: string): Image {
  return {
    ...image,
    folders: { ...image.folders, [INSIDE]: join(folder, 'names') },
    setUp: `${image.setUp}\nln -sf ${INSIDE}/hosts /etc/hosts\necho 'nameserver 127.0.0.1' > /etc/resolv.conf\n`,
  }
}

/** @param all `null` keeps the names as they are */
export function writeServiceNames(all: readonly Endpoints[] | null, folder: string): void {
  if (all === null) return
  const lines = all.flatMap(({ metadata: { name, namespace }, subsets = [] }) => {
    const full = `${name}.${namespace}`
    return subsets.flatMap(({ addresses = [] }) =>
      addresses.map(({ ip }) => `${ip} ${name} ${full} ${full}.svc ${full}.svc.cluster.local\n`),
    )
  })
  const [file, text] = [join(folder, 'names/hosts'), `127.0.0.1 localhost\n${lines.join('')}`]
  if (existsSync(file) && readFileSync(file, 'utf8') === text) return
  mkdirSync(join(folder, 'names'), { recursive: true })
  writeFileSync(`${file}.new`, text)
  renameSync(`${file}.new`, file)
}
