import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { isLoopback } from '../../cluster/text/host-port.ts'
import type { NodeDeps, NodeOptions } from './options.ts'

/** Whether other hosts can reach this member, although it has neither a password nor TLS to authenticate them. */
export function isOpenToNetwork({ password, tls, bind }: Pick<NodeOptions, 'password' | 'tls' | 'bind'>): boolean {
  return password === null && tls === null && !isLoopback(bind.host)
}

/** Why this member founds no group for a new cluster, or `null` if it may. It can still join a group that exists. */
export function foundingRefusal(options: NodeOptions): string | null {
  const fault = options.isPasswordPublished
    ? 'raft.password is a password from the manual or an example'
    : isOpenToNetwork(options) && 'it would have neither a password nor TLS'
  if (!fault) return null
  return `no new group is founded, because ${fault}. Set raft.password to the same random text on every member, and restart them`
}

/**
 * Whether this host belongs to a cluster that has run before, which no refusal may keep down: it has lost its Raft logs, or
 * comes from Patroni's Raft. The steps of that migration move the journal to `old-logs.*`.
 */
export async function hasRunBefore({ dataDir, selfAddress }: NodeOptions, { host }: NodeDeps): Promise<boolean> {
  if (host?.hasRunBefore) return true
  const namesIn = (folder: string): Promise<string[]> => readdir(folder).catch(() => [])
  const names = await namesIn(dataDir)
  const setAside = names.filter((name) => name.startsWith('old-logs.')).map((name) => namesIn(join(dataDir, name)))
  return [names, ...(await Promise.all(setAside))].flat().includes(`${selfAddress}.journal`)
}
