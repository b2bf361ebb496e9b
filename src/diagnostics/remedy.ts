import { PROBLEMS, type ProblemCode } from '../cluster/reports/member-problem.ts'

/**
 * Remedies for PostgreSQL's well-known errors at a first start or a first copy. They are needed because a member reports only the error's line,
 * without PostgreSQL's hint.
 */
const KNOWN_ERRORS: readonly (readonly [error: RegExp, remedy: string])[] = [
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
  [
    /no pg_hba.conf entry for replication/,
    'Add a replication rule for this host to postgresql.pg_hba, or else to pg_hba.conf on every member.',
  ],
  [
    /password authentication failed/,
    'Give postgresql.authentication on this member the password that the role has on the leader.',
  ],
]

/**
 * Returns the remedy for a problem as plain text. It is the one in docs/problems.md, unless the problem quotes a well-known error.
 * @param text the member's description of the problem
 */
export function remedyText(code: ProblemCode, text = ''): string {
  const known = ['cannot_start', 'cannot_copy'].includes(code) && KNOWN_ERRORS.find(([error]) => error.test(text))
  if (known) return `${known[1]} The agent retries.`
  return PROBLEMS[code].remedy
    .replaceAll(/\[([^\]]*)\]\((#[^)]*)\)/g, '$1 (docs/problems.md$2)')
    .replaceAll(/\[([^\]]*)\]\(([^)]*)\)/g, '$1 (docs/$2)')
    .replaceAll('`', '')
}
