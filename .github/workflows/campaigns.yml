# The campaigns of test/suites.py, each in a job of its own. `test/run NAME` repeats one without GitHub.
name: campaigns

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}

env:
  # The runner's user owns the checkout, and the steps run as root.
  GIT_CONFIG_COUNT: 1
  GIT_CONFIG_KEY_0: safe.directory
  GIT_CONFIG_VALUE_0: "*"

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    container: python:3.15-trixie
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # A suite that needs an outside program gets a job only if `env` above has that program's variable.
      - id: list
        run: echo "suites=$(hack/check --names campaign)" >> "$GITHUB_OUTPUT"

  campaign:
    needs: list
    name: ${{ matrix.suite }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      max-parallel: 8
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    container:
      image: python:3.15-trixie
      # For namespaces, the runner's /dev/kvm and kernel modules, and temporary files outside overlayfs.
      options: --privileged --init --volume /lib/modules:/lib/modules:ro --volume /tmp --volume /var/tmp
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests build earlier releases
          persist-credentials: false
      - name: Install GCC 16
        run: .github/install-gcc
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      # Ubuntu's AppArmor denies user namespaces to ordinary users, even in this container.
      - run: echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: hack/deps && modprobe br_netfilter
      - run: hack/check campaign "$SUITE"
        env:
          SUITE: ${{ matrix.suite }}
          CODE_SEED: ${{ github.run_number }}
      - uses: actions/upload-artifact@v6
        if: ${{ !cancelled() }}
        with:
          name: ${{ matrix.suite }}
          path: build/check/campaign/*.log
          retention-days: 30
