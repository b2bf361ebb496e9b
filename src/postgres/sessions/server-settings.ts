/**
 * A subquery to use in place of pg_settings; `shown` stands for `current_setting(name)`. Where the session's own settings, or a default of
 * its role or database, hide the server's value, the row has the value as it is written in the configuration files, perhaps with a unit.
 * Only such rows make PostgreSQL read the files.
 */
export const SERVER_SETTINGS = `(SELECT s.name, s.unit, s.vartype, s.context, s.pending_restart,
    CASE WHEN hidden THEN coalesce(f.setting, s.boot_val) ELSE s.setting END AS setting,
    CASE WHEN hidden THEN coalesce(f.setting, s.boot_val) ELSE pg_catalog.current_setting(s.name) END AS shown,
    CASE WHEN NOT hidden THEN s.source WHEN f.setting IS NULL THEN 'default' ELSE 'configuration file' END AS source,
    coalesce(f.sourcefile, s.sourcefile) AS sourcefile
  FROM (SELECT *, source IN ('global', 'database', 'user', 'database user', 'client', 'session') AS hidden FROM pg_catalog.pg_settings) s
  LEFT JOIN LATERAL (SELECT setting, sourcefile FROM pg_catalog.pg_file_settings
    WHERE hidden AND pg_catalog.lower(name) = pg_catalog.lower(s.name) AND error IS NULL ORDER BY seqno DESC LIMIT 1) f ON true)`
