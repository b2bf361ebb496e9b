# The two tiers that gate a change. docs/development/releasing.md says what has and has not run.
name: check

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: check-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  tier:
    name: ./check ${{ matrix.flags }}
    strategy:
      fail-fast: false
      matrix:
        flags: ['', --servers]
    uses: ./.github/workflows/tier.yml
    with:
      flags: ${{ matrix.flags }}
