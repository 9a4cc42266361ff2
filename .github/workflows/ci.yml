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
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build each release from the git history.
          fetch-depth: 0
      - uses: actions/setup-node@v4
        with:
          node-version: 20
          cache: npm
      # Without root and micromamba, this skips the tests that need a program which the runner lacks.
      - run: .ci/run

  test:
    strategy:
      fail-fast: false
      matrix:
        # macos-latest runs on arm64.
        os: [ubuntu-latest, ubuntu-24.04-arm, macos-latest]
        node: [24, 26]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: ${{ matrix.node }}
      # It installs and builds by itself, as in a user's fresh clone.
      - run: npm test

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
