# Runs `make test` for each pull request, and `make test-all` each night and for each release.
# The runs on main fill the cache that pull requests start from.
name: test
on:
  workflow_call:
  schedule:
    - cron: "17 2 * * *"
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: test-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The tests unpack Debian's servers, and make mounts and network namespaces. --init reaps their orphans.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init --shm-size 4g
    steps:
      - uses: actions/checkout@v4
        with:
          # The tests of an upgrade build the last release.
          fetch-depth: 0
          persist-credentials: false
      - name: Let root use git in the folder of the runner's user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/cache@v4
        with:
          path: ~/.cache/vedette
          key: test-${{ hashFiles('Cargo.lock', 'Cargo.toml', 'tests/external/**') }}
          restore-keys: test-
      - run: .ci/run ${{ (github.event_name == 'schedule' || github.ref_type == 'tag') && 'test-all' || 'test' }}
