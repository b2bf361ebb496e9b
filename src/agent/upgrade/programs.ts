import { delimiter } from 'node:path'
import type { Log } from '../../ports/log.ts'
import { findInstallation, type Installation } from '../../upgrade/check/target.ts'
import type { Generation } from '../../upgrade/core/in-place/record.ts'
import type { SettingsSource } from '../settings-source.ts'

/** Lets the agent use the programs that fit its data, so that no member needs a new `bin_dir` in the middle of an upgrade. */
export class Programs {
  readonly #settings: SettingsSource
  readonly #log: Log
  #chosenFor = ''

  constructor(settings: SettingsSource, log: Log) {
    this.#settings = settings
    this.#log = log
  }

  /** Tries `postgresql.bin_dir`, the upgrade's `--bin-dir`, and then the packages' paths. Throws if this host has none of that version. */
  async find({ major, binDir }: Generation, signal: AbortSignal): Promise<Installation> {
    const own = this.#settings.configuredBinDir
    const configured = own === '' ? (process.env['PATH'] ?? '').split(delimiter) : [own]
    for (const folder of [...configured, binDir, null]) {
      const found = await findInstallation(major, folder, signal)
      if ('binDir' in found) return found
    }
    throw new Error(`PostgreSQL ${major} is not installed${binDir === null ? '' : ` in ${binDir}`}`)
  }

  /** A `generation` of `null` selects the configured binaries. */
  async use(generation: Generation | null, signal: AbortSignal): Promise<void> {
    const own = this.#settings.configuredBinDir
    const wanted = generation ? `${generation.major} ${own}` : ''
    if (wanted === this.#chosenFor) return
    const found = generation && (await this.find(generation, signal).catch(() => null))
    // If this host lacks the binaries of that version, nothing changes. The HA cycle reports the mismatch, and the binaries may be installed later.
    if (generation && !found) return
    this.#chosenFor = wanted
    this.#settings.usePrograms(found?.binDir ?? null)
    if (found && found.binDir !== own)
      this.#log.warning(
        `The cluster has PostgreSQL ${found.major}: using ${found.binDir}. Set postgresql.bin_dir to it`,
      )
  }
}
