import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { isLoopback } from '../../cluster/text/host-port.ts'
import type { NodeOptions } from './options.ts'

/** Whether other hosts can reach this member, although it has neither a password nor TLS to authenticate them. */
export function isOpenToNetwork({ password, tls, bind }: Pick<NodeOptions, 'password' | 'tls' | 'bind'>): boolean {
  return password === null && tls === null && !isLoopback(bind.host)
}

/** Why this member founds no new group, or `null` if it may. It can still join a group that exists. */
export async function foundingRefusal(options: NodeOptions): Promise<string | null> {
  const fault = options.isPasswordPublished
    ? 'raft.password is a password from the manual or an example'
    : isOpenToNetwork(options) && 'it would have neither a password nor TLS'
  if (!fault || (await hasPatronisJournal(options))) return null
  return `raft: no new group is founded, because ${fault}. Set raft.password to the same random text on every member, and restart them`
}

/** A group that takes over from Patroni's Raft is not new. The steps of that migration move the journal to `old-logs.*`. */
async function hasPatronisJournal({ dataDir, selfAddress }: NodeOptions): Promise<boolean> {
  const namesIn = (folder: string): Promise<string[]> => readdir(folder).catch(() => [])
  const names = await namesIn(dataDir)
  const setAside = names.filter((name) => name.startsWith('old-logs.')).map((name) => namesIn(join(dataDir, name)))
  return [names, ...(await Promise.all(setAside))].flat().includes(`${selfAddress}.journal`)
}
