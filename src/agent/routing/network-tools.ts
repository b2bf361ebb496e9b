import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { promisify } from 'node:util'
import type { VirtualIpConfig } from '../../config/types.ts'
import type { Random } from '../../ports/clock.ts'
import type { NetworkTools } from './virtual-address.ts'

const run = promisify(execFile)
const LIMIT_MS = 2000
/** The packet that triggers an ARP announcement goes to the discard port, where no service is expected to listen. */
const DISCARD_PORT = 9

/**
 * Adds, removes and announces the virtual IP. That runs the program `ip`, which needs the capability CAP_NET_ADMIN. `setLifetime` gives the address a
 * lifetime, after which the kernel removes it even if the agent is gone.
 */
export function networkTools(random: Random): NetworkTools {
  const batch = new IpBatch()
  const ip = async (action: string, address: VirtualIpConfig): Promise<unknown> => {
    await batch.end()
    return run('ip', ipArguments(action, address), { timeout: LIMIT_MS })
  }
  return {
    setLifetime: (address, seconds) =>
      batch.send([...ipArguments('replace', address), 'valid_lft', `${seconds}`, 'preferred_lft', `${seconds}`]),
    add: async (address) => {
      await ip('replace', address)
    },
    remove: async (address) => {
      // An address that is already gone counts as removed.
      await ip('del', address).catch((error: unknown) => {
        if (!/Cannot assign requested address|Address not found/.test(String(error))) throw error
      })
    },
    announce: (address) => sendFrom(address.ip, neighbour(address, random)),
  }
}

function ipArguments(action: string, { ip, prefix, device }: VirtualIpConfig): readonly string[] {
  return ['address', action, `${ip}/${prefix}`, 'dev', device]
}

/** Keeps one `ip` process for many commands, because starting one each second would cost more CPU than the rest of the agent. */
class IpBatch {
  #running: { readonly child: ChildProcess; readonly ended: Promise<void> } | null = null

  send(command: readonly string[]): void {
    this.#running ??= this.#start()
    this.#running.child.stdin?.write(`${command.join(' ')}\n`)
  }

  /** Kills the `ip` process and waits for its exit, so that no command that was sent earlier can take effect afterwards. */
  async end(): Promise<void> {
    const running = this.#running
    running?.child.kill('SIGKILL')
    await running?.ended
  }

  /** The process exits with the agent, and after a failed command, whose error goes to the agent's output. */
  #start(): { readonly child: ChildProcess; readonly ended: Promise<void> } {
    const child = spawn('ip', ['-batch', '-'], { stdio: ['pipe', 'ignore', 'inherit'] })
    // Write errors are ignored. If a command is lost with the process, the next one follows in time.
    child.stdin.on('error', () => {})
    const ended = new Promise<void>((resolve) => {
      const forget = (): void => {
        if (this.#running?.child === child) this.#running = null
        resolve()
      }
      child.once('exit', forget).on('error', forget)
    })
    return { child, ended }
  }
}

/**
 * Sends an empty UDP packet from the virtual IP, to announce that address. Linux sends no gratuitous ARP when an address moves. But to reach an
 * unknown neighbour it broadcasts an ARP request with the sender's address, and every host that hears the request updates its ARP cache.
 */
function sendFrom(from: string, to: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const socket = createSocket('udp4')
    const end = (error: Error | null): void => {
      socket.close()
      if (error) reject(error)
      else resolve()
    }
    socket.once('error', end)
    socket.bind(0, from, () => socket.send('', DISCARD_PORT, to, end))
  })
}

/**
 * Picks another address of the subnet at random, as the target of a packet that is to cause an ARP request. A target that is in the ARP cache causes
 * none, but most addresses are unused, and each of the three announcements picks anew.
 */
export function neighbour({ ip, prefix }: Pick<VirtualIpConfig, 'ip' | 'prefix'>, random: Random): string {
  const own = ip.split('.').reduce((sum, part) => sum * 256 + Number(part), 0)
  const size = 2 ** (32 - prefix)
  const network = own - (own % size)
  // The network address and the broadcast address are excluded.
  const any = network + 1 + Math.floor(random.next() * (size - 2))
  // If the pick is the virtual IP itself, the next address is taken, or the first one at the end of the subnet.
  const other = any === own ? (any + 1 < network + size - 1 ? any + 1 : network + 1) : any
  return [24, 16, 8, 0].map((shift) => Math.floor(other / 2 ** shift) % 256).join('.')
}
