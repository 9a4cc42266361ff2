name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ci:
    strategy:
      fail-fast: false
      matrix:
        shard: ['1', '2', '3', '4']
    uses: ./.github/workflows/shard.yml
    with:
      shard: ${{ matrix.shard }}

  test:
    strategy:
      fail-fast: false
      matrix:
        # macos-latest runs on arm64.
        os: [ubuntu-latest, ubuntu-24.04-arm, macos-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      # It installs and builds by itself, as in a user's fresh clone.
      - run: npm test
      # Without the library, the tests pass on the built-in server.
      - name: The tests have run with uWebSockets.js
        run: node --eval "require('uWebSockets.js')"

  install:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: .ci/with-npm-12 npm ci --ignore-scripts
      - run: .ci/with-npm-12 npm run test:install

  image:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: docker build --tag cairn .
      - run: docker run --rm cairn --version
      - name: The image has uWebSockets.js
        run: docker run --rm --env CAIRN_INSECURE=true cairn doctor --http-server uws
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      # The shards run in a container without Docker, so they skip these tests.
      - run: npm test -- deploy/compose
        env:
          CAIRN_TEST_COMPOSE: docker compose
