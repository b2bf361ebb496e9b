import { delimiter } from 'node:path'
import type { Log } from '../../ports/log.ts'
import { findInstallation, type Installation } from '../../upgrade/check/target.ts'
import type { Generation } from '../../upgrade/core/in-place/record.ts'
import type { SettingsSource } from '../settings-source.ts'

/**
 * Selects the PostgreSQL binaries whose major version fits the data directory, so that no member needs a new `bin_dir` in the middle of an in-place
 * upgrade. A `Generation` describes the cluster under one major version.
 */
export class BinarySelector {
  readonly #settings: SettingsSource
  readonly #log: Log
  #chosenFor = ''

  constructor(settings: SettingsSource, log: Log) {
    this.#settings = settings
    this.#log = log
  }

  /** Tries `postgresql.bin_dir`, the upgrade's `--bin-dir`, and then the packages' paths. Throws if this host has none of that version. */
  async find({ major, binDir }: Generation, signal: AbortSignal): Promise<Installation> {
    const configuredDir = this.#settings.configuredBinDir
    const configured = configuredDir === '' ? (process.env['PATH'] ?? '').split(delimiter) : [configuredDir]
    for (const folder of [...configured, binDir, null]) {
      const found = await findInstallation(major, folder, signal)
      if ('binDir' in found) return found
    }
    throw new Error(`PostgreSQL ${major} is not installed${binDir === null ? '' : ` in ${binDir}`}`)
  }

  /** A `generation` of `null` selects the configured binaries. */
  async use(generation: Generation | null, signal: AbortSignal): Promise<void> {
    const configuredDir = this.#settings.configuredBinDir
    const wanted = generation ? `${generation.major} ${configuredDir}` : ''
    if (wanted === this.#chosenFor) return
    const found = generation && (await this.find(generation, signal).catch(() => null))
    // If this host lacks the binaries of that version, nothing changes. The HA cycle reports the mismatch, and the binaries may be installed later.
    if (generation && !found) return
    this.#chosenFor = wanted
    this.#settings.overrideBinDir(found?.binDir ?? null)
    if (found && found.binDir !== configuredDir)
      this.#log.warning(
        `The cluster has PostgreSQL ${found.major}: using ${found.binDir}. Set postgresql.bin_dir to it`,
      )
  }
}
