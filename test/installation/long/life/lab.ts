// The hosts of the lifecycle test. Their packages are installed once, in the file system that they share.
import { dirname, join } from 'node:path'
import { companionsBin } from '../../../../scripts/provision/companions.ts'
import { postgresBin } from '../../../../scripts/provision/postgres.ts'
import type { Step } from '../../../support/life-plan.ts'
import type { Hosts } from '../../hosts.ts'
import { hostsWithPackage } from '../quick-hosts.ts'

const { MATRIARCH_LATER_DEBS: debs = '' } = process.env

export const [OLD_MAJOR, NEW_MAJOR] = ['15', '17']
export const EAST = ['db1', 'db2', 'db3']
export const WEST = ['west1', 'west2', 'west3']
export const SPARES = ['db4', 'db5', 'db6']

/** The addresses are those of the manual. `app` runs the application, and keeps the CA off the database hosts. */
export function addressOf(name: string): string {
  return name === 'app' ? '192.0.2.100' : `192.0.2.${name.startsWith('db') ? 1 : 2}${name.at(-1)}`
}

/**
 * The paths of the newer PostgreSQL and of a pgBackRest that supports it. Debian 12 has neither, so they come from Debian 13, and run only from the
 * directory into which they were downloaded.
 */
function laterSoftware(): { readonly postgres: string; readonly pgbackrest: string; readonly roots: string[] } {
  const [postgres, companions] = [dirname(postgresBin(NEW_MAJOR)), companionsBin('trixie')]
  const roots = [join(postgres, '../../../..'), dirname(companions)]
  return { postgres, pgbackrest: join(companions, 'pgbackrest'), roots }
}

/** A shell command that makes the newer PostgreSQL and pgBackRest available on a host, in place of `apt-get install`. */
export function laterInstallation(): string {
  const { postgres, pgbackrest } = laterSoftware()
  return `ln -sfn ${postgres} /usr/lib/postgresql/${NEW_MAJOR} && ln -sf ${pgbackrest} /usr/bin/pgbackrest`
}

/** @returns the hosts, or the reason as a string if there are none */
export function bootFor(plan: readonly Step[]): Promise<Hosts | string> {
  const joining = plan.filter((step) => step === 'add-host' || step === 'replace-host').length
  const names = ['app', ...EAST, ...(plan.includes('second-site') ? WEST : []), ...SPARES.slice(0, joining)]
  const downloads = plan.some((step) => step.startsWith('upgrade')) ? laterSoftware().roots : []
  const more = [
    `cp '${debs}'/pgbackrest_*.deb "$1"/root`,
    `chroot "$1" sh -c 'dpkg -i /root/*.deb && rm /root/*.deb' 2>&1`,
    ...downloads.map((root) => `mkdir -p "$1"'${root}' && cp -aT '${root}' "$1"'${root}'`),
  ].join(' && ')
  return hostsWithPackage(Object.fromEntries(names.map((name) => [name, addressOf(name)])), more)
}
