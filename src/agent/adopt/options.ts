/*
 * The command line of `matriarch adopt`, which puts a running PostgreSQL under an agent without a restart.
 */
import { parseArgs } from 'node:util'
import { errorText } from '../../cluster/text/error-text.ts'
import { UNREACHABLE_FROM_ELSEWHERE } from '../../config/validation/network.ts'

export interface AdoptOptions {
  readonly cluster: string | null
  readonly name: string | null
  readonly address: string | null
  /** Where the other hosts are: a CIDR, or the `pg_hba.conf` keyword `samenet` for the networks of this host. */
  readonly network: string
  /** The configuration file of a member whose cluster this host joins. */
  readonly join: string | null
  readonly dataDir: string | null
  readonly config: string
  readonly yes: boolean
  readonly dryRun: boolean
}

export const ADOPT_USAGE = `usage: matriarch adopt --cluster NAME [options]      on the primary
       matriarch adopt --join FILE [options]         on each further host

Takes a running PostgreSQL over, without a restart. It says what it will do, and asks. Run it as root.
On a further host it takes over the standby that runs there, or copies the leader.

options:
  --cluster NAME     how the new cluster is called
  --join FILE        a copy of the configuration file of a member: this host joins its cluster
  --name NAME        how this member is called; default: the name of the host
  --address ADDRESS  at which the other hosts reach this one; default: the only one it has
  --network CIDR     where the other hosts are, such as 192.0.2.0/24; default: the networks of this host
  --data-dir DIR     of the PostgreSQL that is meant, where several run
  --config FILE      the file to write; default: /etc/matriarch/patroni.yml
  --dry-run          print everything, change nothing
  --yes              do not ask
  -h, --help         show this help message and exit

Without an etcd of yours the agents keep the cluster's state themselves. With one: PATRONI_ETCD3_HOSTS=HOST:2379,... matriarch adopt ...
PGUSER and PGPASSWORD name a superuser, where the owner of the data directory may not log in as one without a password.
`

/** Returns an error message for bad arguments, and `null` for `--help`. */
export function readOptions(argv: readonly string[]): AdoptOptions | string | null {
  try {
    const text = { type: 'string' } as const
    const flag = { type: 'boolean' } as const
    const { values } = parseArgs({
      args: [...argv],
      options: {
        cluster: text,
        name: text,
        address: text,
        network: text,
        join: text,
        'data-dir': text,
        config: text,
        yes: flag,
        'dry-run': flag,
        help: { type: 'boolean', short: 'h' },
      },
    })
    if (values.help) return null
    if (values.join !== undefined && values.cluster !== undefined)
      return '--cluster is for the first host; a further one has it from the file of --join'
    if (UNREACHABLE_FROM_ELSEWHERE.includes(values.address ?? ''))
      return `--address ${values.address}: expected an address at which the other hosts reach this one`
    const { network = 'samenet' } = values
    if (network !== 'samenet' && !/^[\da-f.:]+\/\d+$/i.test(network))
      return `--network ${network}: expected a network such as 192.0.2.0/24`
    return {
      cluster: values.cluster ?? null,
      name: values.name ?? null,
      address: values.address ?? null,
      network,
      join: values.join ?? null,
      dataDir: values['data-dir'] ?? null,
      config: values.config ?? '/etc/matriarch/patroni.yml',
      yes: values.yes ?? false,
      dryRun: values['dry-run'] ?? false,
    }
  } catch (error) {
    return errorText(error)
  }
}
