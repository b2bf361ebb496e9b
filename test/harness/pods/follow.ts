import { readFile } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { createInterface } from 'node:readline'
import type { Kubernetes } from '../kubernetes.ts'
import { sleep } from '../wait.ts'
import type { List, Metadata } from './objects.ts'

const RETRY_MS = 200

interface Kubeconfig {
  readonly clusters: readonly [
    { readonly cluster: { readonly server: string; readonly 'certificate-authority': string } },
  ]
  readonly users: readonly [{ readonly user: { readonly token: string } }]
}

export interface Followed<T> {
  /** Returns the objects as they were last seen, or `null` while the API server does not answer. */
  readonly items: () => readonly T[] | null
  /** It resolves after the signal has aborted. */
  readonly ended: Promise<void>
}

/** Keeps a copy of a list of objects by a watch. Listing them several times a second would cost the API server a good part of a CPU. */
export async function follow<T extends { readonly metadata: Metadata }>(
  api: Kubernetes,
  path: string,
  signal: AbortSignal,
): Promise<Followed<T>> {
  const { clusters, users } = JSON.parse(await readFile(await api.kubeconfig(), 'utf8')) as Kubeconfig
  const [[{ cluster }], [{ user }]] = [clusters, users]
  const ca = await readFile(cluster['certificate-authority'])
  const options = { ca, headers: { authorization: `Bearer ${user.token}` }, agent: false, signal }
  let known: Map<string, T> | null = null

  const watch = async (): Promise<void> => {
    const { items, metadata } = (await api.call('GET', path)) as List<T> & { metadata: { resourceVersion: string } }
    const objects = new Map(items.map((one) => [one.metadata.uid, one]))
    known = objects
    const url = `${cluster.server}${path}?watch=true&resourceVersion=${metadata.resourceVersion}`
    const response = await new Promise<IncomingMessage>((done, fail) => get(url, options, done).on('error', fail))
    const lines = createInterface({ input: response })
    response.on('close', () => lines.close())
    for await (const line of lines) {
      const { type, object } = JSON.parse(line) as { type: string; object: T }
      if (type === 'DELETED') objects.delete(object.metadata.uid)
      else if (type === 'ADDED' || type === 'MODIFIED') objects.set(object.metadata.uid, object)
      else return void response.destroy()
    }
  }
  const run = async (): Promise<void> => {
    while (!signal.aborted) {
      await watch().catch(() => {})
      known = null
      await sleep(RETRY_MS, undefined, { signal }).catch(() => {})
    }
  }
  return { items: () => known && [...known.values()], ended: run() }
}
