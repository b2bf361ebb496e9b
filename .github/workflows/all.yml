# Every test, with the newest versions of the servers.
name: all

on:
  schedule:
    - cron: 17 2 * * *
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  shard:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    uses: ./.github/workflows/tier.yml
    with:
      flags: --all --shard ${{ matrix.shard }}/8
