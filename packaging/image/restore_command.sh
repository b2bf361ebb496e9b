#!/bin/sh
# Fetches the WAL file $1 to $2 with WAL-G. It has the name and the place that the dynamic configuration of Spilo's clusters calls.
# Only recovery may fetch ahead: pg_rewind fails when files come and go in pg_wal.
[ "${2##*/}" = RECOVERYXLOG ] || export WALG_DOWNLOAD_CONCURRENCY=1
exec wal-g wal-fetch "$1" "$2"
