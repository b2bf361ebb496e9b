#!/bin/sh
# Builds the lease guard for every supported architecture. Needs gcc, and gcc-aarch64-linux-gnu for arm64 on x64.
# The results are committed: whoever installs the program needs no compiler.
# OUT=/some/directory puts them elsewhere.
set -eu
cd "$(dirname "$0")"
flags="-Os -ffreestanding -fno-builtin -nostdlib -static -fno-stack-protector -fno-asynchronous-unwind-tables -fno-pic -no-pie
  -fno-tree-loop-distribute-patterns -Wall -Wextra -Werror -Wl,--build-id=none -Wl,-z,noexecstack -s"
sum=$(cat guard.c build.sh | sha256sum | cut -d' ' -f1)
# The number is the largest page size of a kernel for that architecture.
for target in "x64 ${CC_X64:-x86_64-linux-gnu-gcc} 4096" "arm64 ${CC_ARM64:-aarch64-linux-gnu-gcc} 65536"; do
  set -- $target
  if command -v "$2" > /dev/null 2>&1; then
    # shellcheck disable=SC2086
    "$2" $flags -Wl,-z,max-page-size="$3" -DSOURCE_SUM="\"$sum\"" -o "${OUT:-.}/guard-linux-$1" guard.c
    ls -l "${OUT:-.}/guard-linux-$1"
  else
    echo "skipped $1: no $2"
  fi
done
