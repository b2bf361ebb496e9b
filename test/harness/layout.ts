import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** `plain` is what initdb makes. With `debian` the configuration files are in `config_dir`, and the data directory has none. */
export const LAYOUTS = ['plain', 'debian'] as const
export type Layout = (typeof LAYOUTS)[number]

interface Directories {
  readonly dataDir: string
  readonly configDir: string
}

/** Changes a member's document, for Matriarch or Patroni. It takes `bootstrap.post_bootstrap` to remove the files of initdb. */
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
  // Without a base file Patroni would take the leader's, and the members of a test have different paths.
  for (const name of ['postgresql.conf', 'postgresql.base.conf']) writeFileSync(join(configDir, name), lines.join(''))
  writeFileSync(settings.hba_file, 'local all all peer\n')
  writeFileSync(settings.ident_file, '')
}
