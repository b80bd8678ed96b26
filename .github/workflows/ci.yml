# Runs .ci/run and builds the wheel on every change, and once a week runs all tests and the version ranges.
# This workflow passes actionlint, but has not run on GitHub.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ github.event_name == 'schedule' && 360 || 90 }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # some tests check out earlier releases
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: actions/setup-java@v6
        with:
          distribution: temurin
          java-version: "25"
      - uses: mamba-org/setup-micromamba@v3 # .ci/run installs SeaweedFS with it
      - name: Run the checks and the tests
        run: bash .ci/run
      - name: Run a job against a broker in a container
        run: .venv/bin/pytest tests/e2e/test_alerts.py::test_a_run_a_silence_and_a_plain_subscription_share_a_job
        env:
          TOCSIN_TEST_BROKER: testcontainers
          TESTCONTAINERS_RYUK_DISABLED: "true" # the runner is discarded with its containers
      - name: Run the exhaustive tests too
        if: github.event_name == 'schedule'
        run: PATH="$PATH:$PWD/build/seaweedfs/bin" make test-all

  version-ranges:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: actions/setup-java@v6
        with:
          distribution: temurin
          java-version: "25"
      - name: Run the tests with the lowest and the newest versions
        run: make version-ranges

  wheel:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - name: Build the wheel with compiled kernels
        run: make wheel
      - uses: actions/upload-artifact@v7
        with:
          name: wheel
          path: dist/*.whl
          if-no-files-found: error
