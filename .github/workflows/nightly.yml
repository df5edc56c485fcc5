name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-latest
    timeout-minutes: 360 # the most that a hosted runner allows
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --shm-size 8g # as in ci.yml
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the releases are built from the history
      - uses: ./.github/actions/prepare
      - run: .ci/run
      # These are the programs that only the nightly steps need. `make nightly` names any that is missing.
      - if: ${{ !cancelled() }}
        run: |
          apt-get install -y -qq --no-install-recommends chromium libnss3-tools debootstrap systemd-container
          micromamba create -y -q -p /opt/compose -c conda-forge docker-compose
          printf '%s\n' /opt/compose/bin /opt/weir-node/bin >>"$GITHUB_PATH"
      # The step kubernetes needs cgroup v1, which hosted runners lack.
      - if: ${{ !cancelled() }}
        run: make nightly ARGS='--skip kubernetes'
      - if: ${{ always() }}
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: tmp/_nightly
