# Runs .ci/run with the programs and the public test suites that the tests use. ci.yml and nightly.yml call it.
name: Shard

on:
  workflow_call:
    inputs:
      shard:
        description: The argument of .ci/run
        type: string
        required: true

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-latest
    timeout-minutes: ${{ inputs.shard == 'all' && 240 || 90 }}
    container:
      # .ci/run installs Debian's packages, for which it must be root. uWebSockets.js needs the glibc of trixie.
      image: node:26-trixie
      # Tests mount file systems, create network namespaces, and wait until orphaned processes are reaped.
      options: --privileged --init --shm-size 2g
    env:
      CAIRN_TEST_CONFORMANCE: /opt/conformance
      CAIRN_TEST_REQUIRE_PROGRAMS: '1'
      SHARD: ${{ inputs.shard }}
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build each release from the git history.
          fetch-depth: 0
      # The checkout belongs to the runner's user, so git would refuse to read it as root.
      - run: git config --system --add safe.directory '*'
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      # .ci/run installs all other programs.
      - run: apt-get update && apt-get install --yes --no-install-recommends fish iproute2 iptables zsh
      - run: .ci/conformance "$CAIRN_TEST_CONFORMANCE"
      - run: .ci/run "$SHARD"
