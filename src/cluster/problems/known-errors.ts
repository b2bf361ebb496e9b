/* Remedies for the well-known errors of PostgreSQL and of the system that a problem quotes. The first matching pattern wins. */

import { commandLine } from '../text/command-line.ts'
import type { Circumstances } from './kind.ts'
import { type Proposal } from './kind.ts'
import { propose, readLog } from './remedies.ts'

type Remedies = readonly (readonly [error: RegExp, remedy: string])[]

/** What a remedy calls the two ends of a connection. */
interface Ends {
  readonly client?: string
  readonly server?: string
  readonly password?: string
  /** A pod's pg_hba.conf is not edited by hand. */
  readonly isOnKubernetes?: boolean
}

/** Remedies for PostgreSQL's well-known errors at a start. They are needed because a member reports only the error's line, without its hint. */
const START_ERRORS: Remedies = [
  [
    /data directory .* has (invalid permissions|wrong ownership)/,
    "Give the data directory to the agent's user, with mode 700.",
  ],
  [
    /could not create lock file .*\.s\.PGSQL/,
    "Create that directory for the agent's user, or set the parameter unix_socket_directories to another.",
  ],
  [/could not create any TCP\/IP sockets/, 'Set postgresql.listen to a free port and an address of this host.'],
  [
    /database files are incompatible/,
    'Set postgresql.bin_dir to the major version that the file PG_VERSION in the data directory names.',
  ],
  [/could not access file/, 'Install that library on this host, or take it out of shared_preload_libraries.'],
  [
    /could not load server certificate|private key file/,
    "Give the agent's user the files of ssl_cert_file and ssl_key_file, the key with mode 600.",
  ],
  [/could not map anonymous shared memory/, 'Lower shared_buffers, or give this host more memory or huge pages.'],
  [/invalid value for parameter "lc_/, 'Install that locale on this host, or change the parameter.'],
  [/FATAL: directory ".*" does not exist/, "Create that directory on this host, for the agent's user."],
]

/** A 5.6 agent says `asks for the password` and `no connection in time` without an error code. */
const connectionErrors = ({
  client,
  server = 'that server',
  password = "role's present password",
  isOnKubernetes,
}: Ends): Remedies => [
  [
    /could not fork new process|spawn \S+ EAGAIN/,
    "The server's host can start no process. Check its limits on tasks (TasksMax, ulimit -u, pids.max) and its free memory.",
  ],
  [
    /no pg_hba.conf entry for replication|pg_hba.conf rejects replication/,
    `Add a replication rule for ${client ?? 'this host'} to postgresql.pg_hba${isOnKubernetes ? '' : ', or else to pg_hba.conf on every member'}.`,
  ],
  [
    /no pg_hba.conf entry|pg_hba.conf rejects/,
    `Admit that user and host in postgresql.pg_hba${isOnKubernetes ? '' : `, or else in pg_hba.conf on ${server}`}.`,
  ],
  [
    /password authentication failed|fe_sendauth|no password supplied|asks for the password/,
    `Put the ${password} into postgresql.authentication on ${client ?? 'this member'}, and reload ${client ? 'the agent there' : 'its agent'}. An expired VALID UNTIL gives the same error.`,
  ],
  [/certificate (has )?expired/, 'Renew the certificate, and reload the member that presents it.'],
  [
    /self[- ]signed certificate|unable to (get (local )?issuer|verify the first)|unknown ca/i,
    'Give both sides the CA that has signed the certificate, and reload them.',
  ],
  [
    /certificate verify failed/,
    "The server's certificate has expired, or the CA in sslrootcert has not signed it. Renew the certificate or correct the CA, and reload that member.",
  ],
  [
    /certificate file "|private key file "/,
    "Give the agent's user that file, or correct its path in postgresql.authentication.",
  ],
  [
    /server does not support SSL/,
    `Turn the parameter ssl on for ${server}, or lower sslmode in postgresql.authentication on ${client ?? 'this member'}.`,
  ],
  [/altnames|does not match host name/, 'Give the server a certificate for the address that is used, and reload it.'],
  [/exceeds "?max_wal_senders/, `End unused replication connections on ${server}, or raise max_wal_senders.`],
  [
    /ECONNREFUSED|E(HOST|NET)UNREACH|ETIMEDOUT|ENOTFOUND|EAI_AGAIN|no connection in time|Connection (refused|timed out)|No route to host|Network is unreachable|could not translate host name/,
    `Check the address of ${server}, and the network and the firewall in front of it.`,
  ],
]

/** Remedies for the errors that only a replication connection can meet. None of them advises reinitializing, because a line of a log proves nothing. */
const STREAM_ERRORS: Remedies = [
  [
    /replication slot "[^"]*" is active for PID/,
    'Another client uses its slot on the upstream. Stop that client; pg_stat_replication there shows its address by that PID.',
  ],
  [
    /replication slot "[^"]*" does not exist/,
    "The upstream's agent creates that slot in its next cycle, unless the cluster is paused. If this lasts, check max_replication_slots and the log of that agent.",
  ],
  [
    /to start WAL ?sender/i,
    'Give the replication user its attribute back on the primary, with ALTER ROLE and REPLICATION.',
  ],
  [
    /has already been removed/,
    'Wait for its agent, which looks for that WAL in the archive and compares the data. It then says here whether it has to be reinitialized.',
  ],
  [
    /system identifier differs|highest timeline \d+ of the primary|forked off|is not a child|ahead of the WAL flush|not in this server's history/,
    'Its data do not fit those of its upstream, and may be the better ones. Keep them. If its agent does not rewind it, see docs/data-safety.md.',
  ],
  [
    /No space left on device|Disk quota exceeded/,
    'Free up space on the disk of its WAL. Never delete files in pg_wal.',
  ],
  [/due to timeout/, 'Check the network to its upstream, and whether wal_receiver_timeout is too short for it.'],
]

/**
 * Whether the error says that the WAL receiver cannot load its library, which a restart cures. The library is loaded only when needed, so after a
 * package update a running server gets that of a later minor release.
 */
export function needsRestart(text: string): boolean {
  return /(could not (load library|access file)|incompatible library) "[^"]*libpqwalreceiver/.test(text)
}

function lookUp(remedies: Remedies, text: string): string | null {
  return remedies.find(([error]) => error.test(text))?.[1] ?? null
}

export function connectionRemedy(text: string, ends: Ends = {}): string | null {
  return lookUp(connectionErrors(ends), text)
}

export function startRemedy(text: string, around: Circumstances): Proposal | null {
  const known = lookUp(START_ERRORS, text) ?? connectionRemedy(text, around)
  return known === null ? null : propose('repair', `${known} The agent retries.`)
}

/** For an unknown error the remedy is only to read the log. */
export function streamRemedy(text: string, around: Circumstances): Proposal {
  if (needsRestart(text))
    return propose(
      'restart',
      'PostgreSQL was updated while it ran, or its installation is damaged. Restart this standby.',
      {
        command: commandLine`matriarchctl restart ${around.scope} ${around.member ?? ''}`,
      },
    )
  const known =
    lookUp(STREAM_ERRORS, text) ?? connectionRemedy(text, { ...around, password: 'present replication password' })
  return known === null ? readLog(around) : propose('repair_network', known)
}
