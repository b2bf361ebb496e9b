import { cpSync, existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { CACHE } from '../../scripts/provision/cache.ts'
import type { Cluster } from './cluster.ts'
import { type CtlResult, type RunOptions, run } from './ctl.ts'
import type { Member } from './member.ts'
import { isOpenToAll } from './programs.ts'

export const CURRENT_PATRONI = '4.1.6'

/** Returns the folder that `scripts/patroni.mjs` has made, or `null` if there is none. Tests that need Patroni then report that it is missing. */
export function patroniFolder(version = CURRENT_PATRONI): string | null {
  const given = version === CURRENT_PATRONI ? process.env['PATRONI'] : undefined
  const found = [given, join(CACHE, `patroni-${version}`)].find(
    (folder) => folder && existsSync(join(folder, 'bin/patroni')),
  )
  return found === undefined ? null : resolve(found)
}

export type Kind = 'matriarch' | 'patroni'

/** An unmodified Patroni, which can run members of a cluster instead of our agent. */
export class Patroni {
  readonly #cluster: Cluster
  readonly #python: string
  readonly #folder: string
  readonly #kinds = new Map<Member, Kind>()

  /** @throws when this version of Patroni is not installed */
  constructor(cluster: Cluster, version = CURRENT_PATRONI) {
    const folder = patroniFolder(version)
    if (folder === null) throw new Error('Patroni is not there: ./check --only patroni says why')
    this.#cluster = cluster
    this.#folder = isOpenToAll(join(folder, 'bin/patroni')) ? folder : join(cluster.folder, `patroni-${version}`)
    if (this.#folder !== folder) cpSync(folder, this.#folder, { recursive: true, verbatimSymlinks: true })
    this.#python = join(this.#folder, 'bin/python3')
  }

  /** Chooses which agent runs a member, from its next start on. */
  assign(member: Member, kind: Kind): void {
    const { agent } = this.#cluster.programs
    member.useAgent(kind === 'patroni' ? [...this.command('patroni'), '{cfg}'] : [agent, '{cfg}'])
    this.#kinds.set(member, kind)
  }

  /** Returns the command that starts one of Patroni's programs. */
  command(name: string): readonly string[] {
    return [this.#python, join(this.#folder, 'bin', name)]
  }

  kindOf(member: Member): Kind {
    return this.#kinds.get(member) ?? 'matriarch'
  }

  /** Runs `patronictl` with the configuration of the first member. */
  ctl(args: readonly string[], options: RunOptions = {}): Promise<CtlResult> {
    const [member] = this.#cluster.members
    const words = [join(this.#folder, 'bin/patronictl'), '-c', member?.configFile ?? '', ...args]
    return run(this.#cluster, this.#python, words, options)
  }
}
