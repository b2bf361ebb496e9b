#!/bin/sh
# find-backups.sh: prints `none` for a cluster without backups, their directory if backups --setup has put them into one, and otherwise `other`.
# The files that it reads can hold secrets, so it prints nothing else of them.
set -eu
settings=$(matriarchctl show-config)
section=$(printf '%s\n' "$settings" | sed -n '/^backup:/,/^[^ ]/p')
[ -n "$section" ] || { echo none; exit; }
file=$(printf '%s\n' "$section" | sed -n 's/.*--config=\([^ "]*\).*/\1/p')
if [ -f "$file" ] && grep -q '^# Written by Matriarch' "$file" && ! grep -q '^repo1-type=' "$file"; then
  sed -n 's/^repo1-path=//p' "$file"
else
  echo other
fi
