name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: golang:1.27-bookworm
      # The fault runs create network namespaces and mount file systems. The databases keep their files in shared memory, and
      # killed processes leave orphans that an init process must reap.
      options: --privileged --init --shm-size 8g
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the releases are built from the history
      - uses: ./.github/actions/prepare
      - run: .ci/run
