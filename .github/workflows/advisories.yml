# Compares the locked dependencies with the RustSec database each day. This is no part of CI, because a new advisory must not
# fail unrelated pull requests.
name: Advisories

on:
  schedule:
    - cron: "17 5 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - name: Cache cargo-deny
        uses: actions/cache@v5
        with:
          path: ~/.cache/replisome/tools
          key: tools-advisories-${{ hashFiles('tools/deny.sh', 'Cargo.lock') }}

      - run: make deny ARGS=advisories
