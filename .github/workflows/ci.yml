# Runs .ci/run for each change. Each night and before a release, it runs all tests instead.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "43 1 * * *"
  workflow_call:
    inputs:
      release:
        type: boolean

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    container:
      # The tests download Debian's packages. Ubuntu has Chromium only as a snap.
      image: node:26-bookworm
      # Some tests start containers of their own.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The tests of an upgrade build an older commit, and the choice of tests needs the base of the change.
          fetch-depth: 0
      - name: Install the installers
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install --yes --no-install-recommends maven systemd
      - uses: actions/setup-java@v6
        with:
          distribution: temurin
          java-version: 25
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          cache: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # actions/setup-python has no build for Debian, and the runner's own needs a newer glibc than this container has.
      - name: Install Python
        run: |
          micromamba create --yes --prefix "$RUNNER_TEMP/python" --channel conda-forge python=3.15 pip
          echo "$RUNNER_TEMP/python/bin" >> "$GITHUB_PATH"
      - if: ${{ !inputs.release && github.event_name != 'schedule' }}
        run: .ci/run
        env:
          TIDEGATE_TEST_BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
      - if: inputs.release || github.event_name == 'schedule'
        run: npm run test:release
  # This job has never been run, so it blocks nothing yet.
  macos:
    runs-on: macos-latest
    timeout-minutes: 30
    continue-on-error: true
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: brew install redis
      - run: npm test
