import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { command } from './shell.ts'

const DEVICE = 'delay0'

/**
 * Delays the TCP packets that arrive at one host, also on a kernel without `tc netem`. They wait at the receiver, so that what a host has sent
 * before it is unplugged still arrives.
 */
export class DelayLine {
  readonly #child: ChildProcessWithoutNullStreams
  /** What the program has written to stderr, once it has ended. */
  readonly #ended: Promise<string>

  private constructor(program: string, namespace: string) {
    this.#child = spawn(program, [`/run/netns/${namespace}`, DEVICE], { detached: true })
    this.#child.stdin.on('error', () => {})
    this.#ended = once(this.#child, 'spawn').then(() => text(this.#child.stderr), String)
  }

  /** @param exempt the address whose packets are not delayed */
  static async open(namespace: string, exempt: string): Promise<DelayLine> {
    const scratch = mkdtempSync(join(tmpdir(), 'matriarch-delay-'))
    let line: DelayLine | null = null
    try {
      const program = join(scratch, 'delay-line')
      await command(['cc', '-o', program, resolve('test/harness/delay-line.c')])
      line = new DelayLine(program, namespace)
      await line.set(0)
      await command(['nsenter', `--net=/run/netns/${namespace}`, 'sh', '-e'], detour(exempt))
      return line
    } catch (error) {
      await line?.close()
      throw error
    } finally {
      rmSync(scratch, { recursive: true })
    }
  }

  async set(delayMs: number, jitterMs = 0): Promise<void> {
    this.#child.stdin.write(`${delayMs} ${jitterMs}\n`)
    const outcome = await Promise.race([once(this.#child.stdout, 'data'), this.#ended])
    if (typeof outcome === 'string') throw new Error(`packets cannot be delayed: ${outcome.trim()}`)
  }

  async close(): Promise<void> {
    this.#child.stdin.end()
    await this.#ended
  }
}

/**
 * The script that routes arriving packets through the device before the kernel sees that they are for this host. With `ip_early_demux`, those of
 * open connections would skip the routing.
 */
function detour(exempt: string): string {
  return `cd /proc/sys/net/ipv4
    echo 1 > ip_forward
    for setting in ip_early_demux conf/all/rp_filter conf/${DEVICE}/rp_filter; do echo 0 > $setting; done
    ip link set ${DEVICE} up txqueuelen 10000
    ip route add default dev ${DEVICE} table 1
    ip rule add pref 1 from ${exempt} lookup local
    ip rule add pref 2 iif eth0 ipproto tcp lookup 1
    ip rule add pref 3 lookup local
    ip rule del pref 0`
}
