import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Kubernetes } from '../kubernetes.ts'
import type { Image } from './container.ts'
import type { List, Metadata } from './objects.ts'

interface Endpoints {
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

export async function writeServiceNames(api: Kubernetes, folder: string): Promise<void> {
  const answer = await api.ask('GET', '/api/v1/endpoints')
  if (answer?.status !== 200) return
  const lines = (answer.json as List<Endpoints>).items.flatMap(({ metadata: { name, namespace }, subsets = [] }) => {
    const full = `${name}.${namespace}`
    return subsets.flatMap(({ addresses = [] }) =>
      addresses.map(({ ip }) => `${ip} ${name} ${full} ${full}.svc ${full}.svc.cluster.local\n`),
    )
  })
  const file = join(folder, 'names/hosts')
  mkdirSync(join(folder, 'names'), { recursive: true })
  writeFileSync(`${file}.new`, `127.0.0.1 localhost\n${lines.join('')}`)
  renameSync(`${file}.new`, file)
}
