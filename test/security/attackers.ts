import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { Rng } from '../simulation/engine/random.ts'
import { attackHost, type Neighbourhood } from './neighbour.ts'
import { attackNetwork, type Targets } from './stranger.ts'

/** The orders of one attacker. They are passed on standard input, so that no secret appears in the process list. */
export type Order =
  | { readonly part: 'host'; readonly seed: string; readonly where: Neighbourhood }
  | { readonly part: 'network'; readonly seed: string; readonly where: Targets }

export interface Attacker {
  /** Ends the attacker, which removes what it has planted. @throws if it ended early, because the attack was then incomplete */
  stop(): Promise<void>
}

/**
 * Starts this program once more as an attacker, at the lowest CPU priority. A real attacker would run on another machine, or get no more than its
 * share of this one's processors.
 * @param uid the unprivileged user that it runs as, or `null` if this process is unprivileged
 */
export function startAttacker(
  program: { readonly node: string; readonly file: string },
  uid: number | null,
  order: Order,
  tell: (breach: string) => void,
): Attacker {
  const child: ChildProcess = spawn('nice', ['-n', '19', program.node, program.file, '--attacker'], {
    cwd: '/',
    stdio: ['pipe', 'pipe', 'inherit'],
    env: { PATH: process.env['PATH'] },
    ...(uid === null ? {} : { uid, gid: uid }),
  })
  const ended = new Promise<number | null>((resolve) => {
    child.once('exit', resolve)
    child.once('error', () => resolve(null))
  })
  child.stdin?.on('error', () => undefined)
  child.stdin?.end(JSON.stringify(order))
  if (child.stdout) createInterface({ input: child.stdout }).on('line', tell)
  return {
    stop: async () => {
      const alreadyEnded = child.exitCode !== null || child.signalCode !== null
      child.kill('SIGTERM')
      const code = await ended
      if (alreadyEnded || code !== 0)
        throw new Error(`the attacker of the ${order.part} ended early (exit code ${code})`)
    },
  }
}

/** The main function of an attacker process. It attacks until SIGTERM, and prints each breach once. */
export async function beAttacker(): Promise<void> {
  const stop = new AbortController()
  process.once('SIGTERM', () => stop.abort())
  const order = JSON.parse(await text(process.stdin)) as Order
  const rng = new Rng(order.seed)
  const told = new Set<string>()
  const tell = (breach: string): void => {
    if (!told.has(breach)) process.stdout.write(`${breach}\n`)
    told.add(breach)
  }
  if (order.part === 'host') await attackHost(order.where, rng, stop.signal, tell)
  else await attackNetwork(order.where, rng, stop.signal, tell)
}
