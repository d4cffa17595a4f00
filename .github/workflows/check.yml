# Each step is one command, so a failure can be reproduced without GitHub.
name: check

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

env:
  # The runner's user owns the checkout, and the steps run as root.
  GIT_CONFIG_COUNT: 1
  GIT_CONFIG_KEY_0: safe.directory
  GIT_CONFIG_VALUE_0: "*"

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # Debian 13 with git, make and the project's Python.
    container: python:3.15-trixie
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # for the comparison with the releases
          persist-credentials: false
      - name: Install GCC 16
        run: .github/install-gcc
      - run: make lint
      - run: hack/with-python test/compat/interfaces.py

  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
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
      # E2B's TypeScript SDK needs a newer Node.js than Debian's.
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      # Ubuntu's AppArmor denies user namespaces to ordinary users, even in this container, and the suite jail needs one.
      - run: echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
      # It also loads br_netfilter, which the tests of the firewall need.
      - run: make up-test ONLY="cancelled first"
      # Without KVM, the tests would emulate their guests and pass.
      - run: build/release/cocoon-qemu version | grep "^Hypervisor:.*qemu-${ACCELERATOR:-kvm}"
        if: ${{ !cancelled() }}
      # This compares snapshots with full dumps of a guest.
      - run: test/run oracle-short
        if: ${{ !cancelled() }}
      # This does the same for a guest that writes during its save.
      - run: ORACLE_ROUNDS=8 test/run oracle drafts_equal_dumps
        if: ${{ !cancelled() }}
      - run: make check
        if: ${{ !cancelled() }}
      - run: hack/check ci
        if: ${{ !cancelled() }}

  # This job uses no container, so that it tests Ubuntu, AppArmor, systemd and Docker's firewall. Its summary has the
  # report. Like a user on Ubuntu, it builds in the Debian 13 root, with that system's compiler.
  hardware:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      # The test needs 20 GiB, and some runners have only 14.
      - run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - run: test/run hardware readme large fork restart save times
      - uses: actions/upload-artifact@v6
        if: ${{ !cancelled() }}
        with:
          name: snapshot
          path: build/hardware/snapshot
          if-no-files-found: ignore
          compression-level: 0
          overwrite: true
          retention-days: 3

  # This job resumes the snapshot on another machine, which may have another CPU.
  resume:
    needs: hardware
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/download-artifact@v7
        with:
          name: snapshot
          path: build/hardware/snapshot
      - run: test/run hardware resume
