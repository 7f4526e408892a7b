# Looks for faults with fresh seeds. It gates no commit: the log of a failure says how to replay and keep its seed.
name: Explore

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  explore:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      image: node:26-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: npm run explore -- 60
      - if: ${{ !cancelled() }}
        run: npm run explore -- faults
