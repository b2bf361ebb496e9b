import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** `plain` is what initdb makes. With `debian` the configuration files are in `config_dir`, and the data directory has none. */
export const LAYOUTS = ['plain', 'debian'] as const
export type Layout = (typeof LAYOUTS)[number]

interface Directories {
  readonly dataDir: string
  readonly configDir: string
}

/**
 * Changes a member's configuration, for Matriarch or Patroni, to the Debian layout. It sets `bootstrap.post_bootstrap` to a command that removes the
 * configuration files that initdb has made.
 */
export function useDebianLayout(config: Record<string, unknown>, { dataDir, configDir }: Directories): void {
  const removal = `sh -c 'cd "$0" && rm -f postgresql.conf pg_hba.conf pg_ident.conf pg_hosts.conf' '${dataDir}'`
  Object.assign(config['postgresql'] as object, { config_dir: configDir })
  Object.assign(config['bootstrap'] as object, { post_bootstrap: removal })
}

/** Writes the settings of pg_createcluster that name a path, unless the directory exists. */
export function makeDebianFiles({ dataDir, configDir }: Directories): void {
  if (existsSync(configDir)) return
  mkdirSync(join(configDir, 'conf.d'), { recursive: true })
  const settings = {
    data_directory: dataDir,
    hba_file: join(configDir, 'pg_hba.conf'),
    ident_file: join(configDir, 'pg_ident.conf'),
    external_pid_file: join(configDir, 'main.pid'),
    include_dir: 'conf.d',
  }
  const lines = Object.entries(settings).map(([name, value]) => `${name} = '${value}'\n`)
  // Without its own postgresql.base.conf Patroni would use the leader's, whose paths are different in a test.
  for (const name of ['postgresql.conf', 'postgresql.base.conf']) writeFileSync(join(configDir, name), lines.join(''))
  writeFileSync(settings.hba_file, 'local all all peer\n')
  writeFileSync(settings.ident_file, '')
}
