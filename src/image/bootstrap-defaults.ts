import type { JsonObject } from '../cluster/text/json.ts'
import type { ImageFacts } from './container.ts'
import type { Variables } from './variables.ts'

/** The default `max_connections` grows with the container's memory, between this minimum and this maximum. */
const CONNECTIONS = [100, 1000] as const
const MB_PER_CONNECTION = 30

/** The dynamic configuration with which the container image bootstraps a new cluster. */
export function defaultBootstrapDcs({ memoryMb }: ImageFacts): JsonObject {
  const [least, most] = CONNECTIONS
  return {
    ttl: 30,
    loop_wait: 10,
    retry_timeout: 10,
    maximum_lag_on_failover: 33554432,
    postgresql: {
      use_pg_rewind: true,
      use_slots: true,
      parameters: {
        archive_mode: 'on',
        archive_timeout: '1800s',
        wal_level: 'replica',
        wal_log_hints: 'on',
        wal_compression: 'on',
        max_wal_senders: 10,
        max_replication_slots: 10,
        max_connections: Math.min(most, Math.max(least, Math.floor(memoryMb / MB_PER_CONNECTION))),
        hot_standby: 'on',
        tcp_keepalives_idle: 900,
        tcp_keepalives_interval: 100,
        log_line_prefix: '%t [%p]: [%l-1] %c %x %d %u %a %h ',
        log_checkpoints: 'on',
        log_lock_waits: 'on',
        log_min_duration_statement: 500,
        log_autovacuum_min_duration: 0,
        log_connections: 'on',
        log_disconnections: 'on',
        log_temp_files: 0,
        track_functions: 'all',
        checkpoint_completion_target: 0.9,
        autovacuum_max_workers: 5,
        autovacuum_vacuum_scale_factor: 0.05,
        autovacuum_analyze_scale_factor: 0.02,
      },
    },
  }
}

export function initdbOptions(variables: Variables): readonly (JsonObject | string)[] {
  const locale = variables.text('INITDB_LOCALE') ?? 'en_US'
  return [{ encoding: 'UTF8' }, { locale: `${locale}.UTF-8` }, 'data-checksums']
}
