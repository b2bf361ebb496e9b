#!/usr/bin/env bash
# npm runs this before it packs the project or installs it from a git URL: both need dist/, also in a fresh clone.
set -u
cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." || exit 1
. scripts/bootstrap.sh

# The options of the calling npm are inherited, and would keep the build tools from being installed here.
export npm_config_global=false npm_config_dry_run=false npm_config_include=dev
need_packages
# Standard output belongs to `npm pack --json`.
exec node scripts/build.mjs >&2
