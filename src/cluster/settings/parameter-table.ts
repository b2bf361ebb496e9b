/**
 * Which values PostgreSQL accepts for each parameter, by version (spec configuration.md 15). A row has versions, type and names: `a-b` is from
 * version a up to but not including b, `a+` from a on. An `enum` has its words, a number its least and greatest value in the unit given. `bool or`
 * accepts a boolean or one of the words, and an empty word stands for the empty string. A range such as `13.8-13.99` covers a parameter that a minor
 * release has added to that major version.
 */
export const SERVER_PARAMETERS = `
12+ bool: allow_system_table_mods array_nulls autovacuum bonjour check_function_bodies data_sync_retry debug_pretty_print debug_print_parse debug_print_plan debug_print_rewritten default_transaction_deferrable default_transaction_read_only enable_bitmapscan enable_gathermerge enable_hashagg enable_hashjoin enable_indexonlyscan enable_indexscan enable_material enable_mergejoin enable_nestloop enable_parallel_append enable_parallel_hash enable_partition_pruning enable_partitionwise_aggregate enable_partitionwise_join enable_seqscan enable_sort enable_tidscan exit_on_error fsync full_page_writes geqo hot_standby hot_standby_feedback ignore_checksum_failure ignore_system_indexes jit jit_debugging_support jit_dump_bitcode jit_expressions jit_profiling_support jit_tuple_deforming krb_caseins_users lo_compat_privileges log_checkpoints log_disconnections log_duration log_executor_stats log_hostname log_lock_waits log_parser_stats log_planner_stats log_replication_commands log_statement_stats log_truncate_on_rotation logging_collector parallel_leader_participation quote_all_identifiers recovery_target_inclusive restart_after_crash row_security ssl ssl_passphrase_command_supports_reload ssl_prefer_server_ciphers standard_conforming_strings synchronize_seqscans syslog_sequence_numbers syslog_split_messages trace_notify trace_sort track_activities track_commit_timestamp track_counts track_io_timing transaction_deferrable transaction_read_only transform_null_equals update_process_title wal_init_zero wal_log_hints wal_recycle zero_damaged_pages
12-17 bool: db_user_namespace
12-18 bool: log_connections
12-19 bool: escape_string_warning
12-14 bool: operator_precedence_warning
12-15 bool: wal_compression
12.12-12.99 bool: allow_in_place_tablespaces
13+ bool: enable_incremental_sort ignore_invalid_pages wal_receiver_create_temp_slot
13.8-13.99 bool: allow_in_place_tablespaces
14+ bool: enable_async_append log_recovery_conflict_waits remove_temp_files_after_crash track_wal_io_timing
14.5-14.99 bool: allow_in_place_tablespaces
15+ bool: allow_in_place_tablespaces enable_memoize
16+ bool: enable_presorted_aggregate gss_accept_delegation send_abort_for_crash send_abort_for_kill
17+ bool: allow_alter_system enable_group_by_reordering event_triggers summarize_wal sync_replication_slots trace_connection_negotiation
18+ bool: enable_distinct_reordering enable_self_join_elimination log_lock_failures md5_password_warnings track_cost_delay_timing vacuum_truncate
19+ bool: debug_print_raw_parse enable_eager_aggregate ssl_sni
12+ string: DateStyle TimeZone application_name archive_cleanup_command archive_command bonjour_name client_encoding cluster_name config_file data_directory default_table_access_method default_tablespace default_text_search_config dynamic_library_path event_source external_pid_file hba_file ident_file jit_provider krb_server_keyfile lc_messages lc_monetary lc_numeric lc_time listen_addresses local_preload_libraries log_destination log_directory log_filename log_line_prefix log_timezone primary_conninfo primary_slot_name recovery_end_command recovery_target_lsn recovery_target_name recovery_target_time recovery_target_timeline recovery_target_xid restore_command search_path session_preload_libraries shared_preload_libraries ssl_ca_file ssl_cert_file ssl_ciphers ssl_crl_file ssl_dh_params_file ssl_key_file ssl_passphrase_command synchronous_standby_names syslog_ident temp_tablespaces timezone_abbreviations unix_socket_directories unix_socket_group wal_consistency_checking
12-15 string: stats_temp_directory
12-18 string: ssl_ecdh_curve
12.20-12.99 string: restrict_nonsystem_relation_kind
13+ string: backtrace_functions
13.16-13.99 string: restrict_nonsystem_relation_kind
14+ string: ssl_crl_dir
14-18 string: extension_destdir
14.13-14.99 string: restrict_nonsystem_relation_kind
15+ string: archive_library
15.8-15.99 string: restrict_nonsystem_relation_kind
16+ string: createrole_self_grant debug_io_direct
16.4-16.99 string: restrict_nonsystem_relation_kind
17+ string: restrict_nonsystem_relation_kind synchronized_standby_slots
18+ string: extension_control_path log_connections oauth_validator_libraries ssl_groups ssl_tls13_ciphers
19+ string: hosts_file log_min_messages
12-16 string: promote_trigger_file
12+ enum postgres|postgres_verbose|sql_standard|iso_8601: IntervalStyle
12+ enum escape|hex: bytea_output
12+ enum debug5|debug4|debug3|debug2|debug1|log|notice|warning|error: client_min_messages
17+ enum buffered|immediate: debug_logical_replication_streaming
14+ enum pglz|lz4: default_toast_compression
12+ enum serializable|repeatable read|read committed|read uncommitted: default_transaction_isolation transaction_isolation
12+ enum posix|sysv|mmap: dynamic_shared_memory_type
18+ enum copy|clone: file_copy_method
19+ enum posix_fallocate|write_zeros: file_extend_method
16+ enum disabled|debug5|debug4|debug3|debug2|debug1|log|notice|warning|error: icu_validation_level
18+ enum sync|worker|io_uring: io_method
12+ enum terse|default|verbose: log_error_verbosity
12+ enum debug5|debug4|debug3|debug2|debug1|info|notice|warning|error|log|fatal|panic: log_min_error_statement
12-19 enum debug5|debug4|debug3|debug2|debug1|info|notice|warning|error|log|fatal|panic: log_min_messages
12+ enum none|ddl|mod|all: log_statement
16-17 enum buffered|immediate: logical_replication_mode
12+ enum md5|scram-sha-256: password_encryption
12+ enum auto|force_generic_plan|force_custom_plan: plan_cache_mode
14+ enum fsync|syncfs: recovery_init_sync_method
12+ enum origin|replica|local: session_replication_role
12+ enum sysv|mmap: shared_memory_type
12+ enum |tlsv1|tlsv1.1|tlsv1.2|tlsv1.3: ssl_max_protocol_version
12+ enum tlsv1|tlsv1.1|tlsv1.2|tlsv1.3: ssl_min_protocol_version
15+ enum none|cache|snapshot: stats_fetch_consistency
12+ enum local0|local1|local2|local3|local4|local5|local6|local7: syslog_facility
19+ enum auto|system|tsc: timing_clock_source
12-17 enum debug5|debug4|debug3|debug2|debug1|log|notice|warning|error: trace_recovery_messages
12+ enum none|pl|all: track_functions
12+ enum minimal|replica|logical: wal_level
12+ enum fsync|fdatasync|open_sync|open_datasync: wal_sync_method
12+ enum base64|hex: xmlbinary
12+ enum content|document: xmloption
12+ bool or always: archive_mode
12+ bool or safe_encoding: backslash_quote
14-15 bool or auto: compute_query_id
15+ bool or auto|regress: compute_query_id
12+ bool or partition: constraint_exclusion
16+ bool or regress: debug_parallel_query
12-16 bool or regress: force_parallel_mode
12+ bool or try: huge_pages
15+ bool or try: recovery_prefetch
12+ bool or local|remote_write|remote_apply: synchronous_commit
15+ bool or pglz|lz4|zstd: wal_compression
12+ integer -2147483648..2147483647: max_pred_locks_per_relation
12+ integer -15..3: extra_float_digits
18+ integer -1..1024: io_max_concurrency
12+ integer -1..10000: autovacuum_vacuum_cost_limit
13+ integer -1..2147483647: autovacuum_vacuum_insert_threshold
18+ integer -1..2147483647: autovacuum_vacuum_max_threshold
15+ integer 0..0: debug_discard_caches
12+ integer 0..511: log_file_mode unix_socket_permissions
12+ integer 0..1000: commit_siblings effective_io_concurrency
13+ integer 0..1000: maintenance_io_concurrency
12+ integer 0..1024: max_parallel_maintenance_workers max_parallel_workers max_parallel_workers_per_gather
16+ integer 0..1024: max_parallel_apply_workers_per_subscription
19+ integer 0..1024: autovacuum_max_parallel_workers
12+ integer 0..10000: vacuum_cost_page_dirty vacuum_cost_page_hit vacuum_cost_page_miss
12+ integer 0..100000: commit_delay
12+ integer 0..262143: max_logical_replication_workers max_prepared_transactions max_replication_slots max_sync_workers_per_subscription max_wal_senders max_worker_processes superuser_reserved_connections
16+ integer 0..262143: reserved_connections
18+ integer 0..262143: max_active_replication_origins
19+ integer 0..262143: max_repack_replication_slots
12-16 integer 0..1000000: vacuum_defer_cleanup_age
12+ integer 0..1000000000: vacuum_freeze_min_age vacuum_multixact_freeze_min_age
12+ integer 0..1073741823: bgwriter_lru_maxpages
12+ integer 0..2000000000: vacuum_freeze_table_age vacuum_multixact_freeze_table_age
14+ integer 0..2100000000: vacuum_failsafe_age vacuum_multixact_failsafe_age
12+ integer 0..2147483647: autovacuum_analyze_threshold autovacuum_vacuum_threshold geqo_generations geqo_pool_size gin_fuzzy_search_limit max_pred_locks_per_page tcp_keepalives_count
12-13 integer 0..2147483647: wal_keep_segments
12+ integer 1..10: geqo_effort
18-19 integer 1..32: io_workers
19+ integer 1..32: io_max_workers io_min_workers
12+ integer 1..10000: default_statistics_target vacuum_cost_limit
12+ integer 1..65535: port
12+ integer 1..262143: autovacuum_max_workers max_connections
18+ integer 1..262143: autovacuum_worker_slots
12+ integer 1..2147483647: from_collapse_limit join_collapse_limit
16+ integer 1..2147483647: scram_iterations
12+ integer 2..2147483647: geqo_threshold
12+ integer 10..2147483647: max_locks_per_transaction max_pred_locks_per_transaction
12-13 integer 25..2147483647: max_files_per_process
13+ integer 64..2147483647: max_files_per_process
17+ integer 64..2147483647: max_notify_queue_pages
12+ integer 10000..2000000000: autovacuum_multixact_freeze_max_age
12+ integer 100000..2000000000: autovacuum_freeze_max_age
12+ integer -1..262143 8kB: wal_buffers
12+ integer 0..256 8kB: backend_flush_after bgwriter_flush_after checkpoint_flush_after
17+ integer 0..131072 8kB: commit_timestamp_buffers subtransaction_buffers transaction_buffers
12+ integer 0..715827882 8kB: min_parallel_index_scan_size min_parallel_table_scan_size
12+ integer 0..2147483647 8kB: wal_writer_flush_after
17-18 integer 1..32 8kB: io_combine_limit
18+ integer 1..128 8kB: io_combine_limit io_max_combine_limit
12+ integer 1..2147483647 8kB: effective_cache_size
17+ integer 16..131072 8kB: multixact_member_buffers multixact_offset_buffers notify_buffers serializable_buffers
12+ integer 16..1073741823 8kB: shared_buffers
12+ integer 100..1073741823 8kB: temp_buffers
13+ integer -1..1073741823 B: log_parameter_max_length log_parameter_max_length_on_error
12-13 integer 100..102400 B: track_activity_query_size
13+ integer 100..1048576 B: track_activity_query_size
15+ integer 65536..1073741823 B: wal_decode_buffer_size
13+ integer -1..2147483647 MB: max_slot_wal_keep_size
13+ integer 0..2147483647 MB: wal_keep_size
14+ integer 0..2147483647 MB: min_dynamic_shared_memory
12+ integer 2..2147483647 MB: max_wal_size min_wal_size
12+ integer -1..2147483647 kB: autovacuum_work_mem log_temp_files temp_file_limit
12-18 integer 0..2097151 kB: log_rotation_size
16+ integer 0..16777216 kB: vacuum_buffer_usage_limit
13+ integer 0..2147483647 kB: wal_skip_threshold
14+ integer 0..2147483647 kB: huge_page_size
18+ integer 0..2147483647 kB: log_rotation_size
12+ integer 64..2147483647 kB: gin_pending_list_limit work_mem
13+ integer 64..2147483647 kB: logical_decoding_work_mem
18+ integer 64..2147483647 kB: maintenance_work_mem
12+ integer 100..2147483647 kB: max_stack_depth
12-18 integer 1024..2147483647 kB: maintenance_work_mem
12-17 integer -1..86400 min: old_snapshot_threshold
12+ integer 0..35791394 min: log_rotation_age
17+ integer 0..35791394 min: wal_summary_keep_time
12+ integer -1..2147483647 ms: log_autovacuum_min_duration log_min_duration_statement max_standby_archive_delay max_standby_streaming_delay
13+ integer -1..2147483647 ms: log_min_duration_sample
19+ integer -1..2147483647 ms: log_autoanalyze_min_duration wal_sender_shutdown_timeout
12+ integer 0..2147483647 ms: idle_in_transaction_session_timeout lock_timeout recovery_min_apply_delay statement_timeout tcp_user_timeout wal_receiver_timeout wal_sender_timeout
14+ integer 0..2147483647 ms: client_connection_check_interval idle_session_timeout
15+ integer 0..2147483647 ms: log_startup_progress_interval
17+ integer 0..2147483647 ms: transaction_timeout
19+ integer 0..2147483647 ms: io_worker_idle_timeout io_worker_launch_interval
12+ integer 1..10000 ms: wal_writer_delay
12+ integer 1..2147483647 ms: deadlock_timeout wal_retrieve_retry_interval
12+ integer 10..10000 ms: bgwriter_delay
12+ integer 0..60 s: pre_auth_delay
12+ integer 0..2147 s: post_auth_delay
12+ integer 0..2147483 s: wal_receiver_status_interval
12+ integer 0..1073741823 s: archive_timeout
12+ integer 0..2147483647 s: checkpoint_warning tcp_keepalives_idle tcp_keepalives_interval
18+ integer 0..2147483647 s: idle_replication_slot_timeout
19+ integer 0..2147483647 s: password_expiration_warning_threshold
12+ integer 1..600 s: authentication_timeout
12+ integer 1..2147483 s: autovacuum_naptime
12+ integer 30..86400 s: checkpoint_timeout
12+ real -1..max: jit_above_cost jit_inline_above_cost jit_optimize_above_cost
12+ real 0..1: checkpoint_completion_target cursor_tuple_fraction geqo_seed log_transaction_sample_rate
13+ real 0..1: log_statement_sample_rate
18+ real 0..1: vacuum_max_eager_freeze_failure_rate
12+ real 0..10: bgwriter_lru_multiplier
19+ real 0..10: autovacuum_analyze_score_weight autovacuum_freeze_score_weight autovacuum_multixact_freeze_score_weight autovacuum_vacuum_insert_score_weight autovacuum_vacuum_score_weight
12+ real 0..100: autovacuum_analyze_scale_factor autovacuum_vacuum_scale_factor
13+ real 0..100: autovacuum_vacuum_insert_scale_factor
12-14 real 0..10000000000: vacuum_cleanup_index_scale_factor
12+ real 0..max: cpu_index_tuple_cost cpu_operator_cost cpu_tuple_cost parallel_setup_cost parallel_tuple_cost random_page_cost seq_page_cost
19+ real 0..max: min_eager_agg_group_size
15+ real 0.001..1000000: recursive_worktable_factor
13+ real 1..1000: hash_mem_multiplier
12+ real 1.5..2: geqo_selection_bias
12+ real -1..100 ms: autovacuum_vacuum_cost_delay
12+ real 0..100 ms: vacuum_cost_delay
12+ enum immediate|: recovery_target
12+ enum pause|promote|shutdown: recovery_target_action
`
