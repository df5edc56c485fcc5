name: Prepare
description: Provide what .ci/run does not install by itself, and restore the caches of an earlier run.
runs:
  using: composite
  steps:
    # The checkout belongs to the runner's account, and the container runs as root.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
    - uses: mamba-org/setup-micromamba@v2
    # An entry cannot be changed once it is saved, so each commit saves its own and starts from the newest one.
    - uses: actions/cache@v4
      with:
        path: |
          ~/.cache/go-build
          ~/.cache/weir
          /go/pkg/mod
          tmp/_lint-cache
        key: build-${{ github.sha }}
        restore-keys: build-
