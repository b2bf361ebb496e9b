/**
 * Checks `spec.connectionPooler.parameters`. PgBouncer gets only known parameters with valid values, because it would not start with a mistake
 * in its file.
 */
import { shortForm } from '../../../cluster/text/values.ts'
import type { Texts } from '../kinds/parts.ts'

/** Each row has a pattern for the value, its description for errors, and the parameters that take such a value. */
const SETTABLE: readonly (readonly [RegExp, string, string])[] = [
  [/^[1-9]\d{0,8}$/, 'a whole number from 1', 'default_pool_size max_client_conn listen_backlog stats_period'],
  [
    /^(0|[1-9]\d{0,8})$/,
    'a whole number',
    `min_pool_size reserve_pool_size max_user_connections max_db_client_connections max_user_client_connections
    max_prepared_statements sbuf_loopcnt tcp_socket_buffer tcp_keepcnt tcp_keepidle tcp_keepintvl tcp_user_timeout verbose`,
  ],
  [/^[1-9]\d{3,8}$/, 'a number of bytes from 1000', 'pkt_buf max_packet_size'],
  [
    /^\d{1,9}(\.\d{1,6})?$/,
    'a number of seconds',
    `reserve_pool_timeout server_check_delay server_lifetime server_idle_timeout client_login_timeout autodb_idle_timeout
    query_wait_timeout cancel_wait_timeout client_idle_timeout idle_transaction_timeout`,
  ],
  [
    /^[01]$/,
    '0 or 1',
    `server_round_robin disable_pqexec application_name_add_host log_connections log_disconnections log_pooler_errors log_stats
    server_reset_query_always server_fast_close`,
  ],
  [
    /^(\w[\w.]*(, ?\w[\w.]*){0,50})?$/,
    'names with commas between them',
    'ignore_startup_parameters track_extra_parameters',
  ],
  [
    /^(secure|all|tlsv1\.[0-3](, ?tlsv1\.[0-3]){0,3})$/,
    'secure, all or versions such as tlsv1.3',
    'client_tls_protocols server_tls_protocols',
  ],
  // `$` is forbidden because these values reach the pod in an environment variable, in which Kubernetes would expand $(NAME).
  [/^[^\p{Cc}$]{0,500}$/u, 'one line without $', 'server_reset_query server_check_query'],
]

/** Each row has PgBouncer parameters that a manifest cannot set, and the reason. The operator owns the addresses, files and authentication. */
const OWNED: readonly (readonly [RegExp, string])[] = [
  [/^pool_mode$/, 'use spec.connectionPooler.mode'],
  [/^max_db_connections$/, 'use spec.connectionPooler.maxDBConnections'],
  [
    // With other values of these timeouts and of the keep-alive, the router could not hold clients through a switchover.
    /^(server_login_retry|server_connect_timeout|query_timeout|tcp_keepalive|pidfile|unix_socket_\w+)$/,
    'the router owns it, to hold clients through a switchover',
  ],
  [
    /^(listen_(addr|port)|user|logfile|auth_\w+|(admin|stats)_users|\w+_tls_(sslmode|\w+_file))$/,
    'the operator sets it',
  ],
]

function whyRefused(name: string, value: string): string | null {
  const [form, expected] = SETTABLE.find(([, , names]) => names.split(/\s+/).includes(name)) ?? []
  if (form) return form.test(value) ? null : `is ${shortForm(value)}: expected ${expected}`
  return OWNED.find(([names]) => names.test(name))?.[1] ?? 'unknown'
}

/** @returns the parameters that PgBouncer gets, and a note for each of the others */
export function settablePoolerParameters(given: Texts): {
  readonly parameters: Texts
  readonly notes: readonly string[]
} {
  const judged = Object.entries(given).map(([name, value]) => ({ name, value, refusal: whyRefused(name, value) }))
  return {
    parameters: Object.fromEntries(judged.flatMap(({ name, value, refusal }) => (refusal ? [] : [[name, value]]))),
    notes: judged.flatMap(({ name, refusal }) =>
      refusal ? [`spec.connectionPooler.parameters.${name.slice(0, 80)} (${refusal})`] : [],
    ),
  }
}
