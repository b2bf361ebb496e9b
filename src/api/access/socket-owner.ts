import { readFile } from 'node:fs/promises'
import { isIPv4, type Socket, SocketAddress } from 'node:net'
import { endianness } from 'node:os'
import { clientAddress } from './access.ts'

export type Ends = {
  readonly [End in 'remoteAddress' | 'remotePort' | 'localAddress' | 'localPort']?: Socket[End] | undefined
}

const ESTABLISHED = '01'

/** The user whose process holds the other end of a TCP connection, or `null` if that end is not on this host. */
export async function peerUserId({ remoteAddress, remotePort, localAddress, localPort }: Ends): Promise<number | null> {
  const tables = await Promise.all(['tcp', 'tcp6'].map((name) => readFile(`/proc/net/${name}`, 'utf8').catch(() => '')))
  for (const line of tables.join('\n').split('\n')) {
    const [, from = '', to = '', state, , , , user, , inode] = line.trim().split(/\s+/)
    // The kernel lists a socket that its process has closed as root's.
    if (state !== ESTABLISHED || inode === '0') continue
    if (isEnd(from, remoteAddress, remotePort) && isEnd(to, localAddress, localPort)) return Number(user)
  }
  return null
}

/** The kernel prints an address as hexadecimal words of 32 bits, each in this machine's byte order. */
function isEnd(listed: string, address: string | undefined, port: number | undefined): boolean {
  const [hex = '', hexPort = ''] = listed.split(':')
  if (Number.parseInt(hexPort, 16) !== port) return false
  const bytes = Buffer.from(hex, 'hex')
  if (endianness() === 'LE') bytes.swap32()
  const dotted = bytes.join('.')
  const groups = bytes.toString('hex').replace(/.{4}(?!$)/g, '$&:')
  const text = isIPv4(dotted) ? dotted : new SocketAddress({ address: groups, family: 'ipv6' }).address
  return clientAddress(text) === clientAddress(address)
}
