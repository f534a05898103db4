# Tests every push, and makes the long run every night. For a tag, it makes the long run, builds the release, installs
# it, and publishes it. See docs/releasing.md.
name: CI

on:
  push:
    branches-ignore: [gh-pages]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  RUST: "1.100"
  CARGO_INCREMENTAL: "0"

defaults:
  run:
    shell: bash

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: &with-hosts
      image: debian:12
      # The hosts of the tests are namespaces with their own systemd.
      options: --privileged --cgroupns=host --shm-size=8g --init
    steps:
      - &install-rust
        name: Install Rust
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates curl gcc git gnupg libc6-dev
          git config --global --add safe.directory '*'
          curl -fsS https://sh.rustup.rs | sh -s -- -y --profile minimal --default-toolchain "$RUST" -c clippy,rustfmt
          echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"
      - &check-out-history
        uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - &install-micromamba
        name: Install micromamba, which installs the S3 server for the tests of backups
        run: |
          apt-get install -y --no-install-recommends bzip2
          curl -fsSL https://micro.mamba.pm/api/micromamba/linux-64/latest | tar -xj -C /usr/local bin/micromamba
      - run: .ci/run

  long-run:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container: *with-hosts
    steps:
      - *install-rust
      - *check-out-history
      - *install-micromamba
      - name: Continue the last run
        uses: actions/cache/restore@v4
        with:
          path: &place |
            target/long-run.json
            target/passed-on-hosts.json
          key: &place-key long-run-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: long-run-
      - run: cargo xtask long-run --minutes 270
        timeout-minutes: 345
      - if: always()
        uses: actions/cache/save@v4
        with:
          path: *place
          key: *place-key
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: long-run
          overwrite: true
          path: |
            target/long-run
            target/tested

  release:
    if: github.ref_type == 'tag'
    needs: [test, long-run]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container: debian:12
    steps:
      - *install-rust
      - uses: actions/checkout@v4
        with:
          path: source
          fetch-depth: 0
          persist-credentials: false
      - name: Get the list of tests
        uses: actions/download-artifact@v4
        with:
          name: long-run
          path: source/target
      - name: Get the earlier versions
        uses: actions/checkout@v4
        with:
          ref: gh-pages
          path: published
          persist-credentials: false
      - name: Check that the tag is the version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" source/Cargo.toml
      - name: Import the key
        env:
          KEY: ${{ secrets.RELEASE_KEY }}
        run: gpg --batch --import <<<"$KEY"
      - name: Build the release
        working-directory: source
        env:
          URL: ${{ vars.RELEASE_URL }}
          MAINTAINER: ${{ vars.RELEASE_MAINTAINER }}
        run: |
          key=$(gpg --with-colons --list-secret-keys | awk -F: '$1 == "fpr" && !seen++ { print $10 }')
          cargo xtask release ../published --url "$URL" --maintainer "$MAINTAINER" --key "$key"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: published

  ubuntu:
    needs: release
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - &download-release
        uses: actions/download-artifact@v4
        with:
          name: release
          path: release
      - name: Install from the repository
        run: |
          sudo cp -r release /srv/release
          sed 's|^URIs: .*|URIs: file:/srv/release/apt|' release/luci-ricci.sources |
            sudo tee /etc/apt/sources.list.d/luci-ricci.sources
          sudo apt-get update
          sudo DEBIAN_FRONTEND=noninteractive apt-get install -y ricci luci cluster-witness | tee install.log
      - name: Open the link for the first login
        run: |
          token=$(grep -m 1 -oE 'token=[[:graph:]]+' install.log)
          curl -fsSk "https://localhost:8084/setup?$token" | grep 'type="password"'
      - name: Create a cluster of one node
        run: |
          password=$(openssl rand -hex 16)
          sudo chpasswd <<<"ricci:$password"
          sudo ccs --setup ci nodes="$(hostname)" <<<"$password"
          sudo clustat | grep Online

  almalinux:
    needs: release
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
        version: [9, 10]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    container: almalinux:${{ matrix.version }}
    steps:
      - *download-release
      - name: Install from the repository
        run: |
          sed -e "s|^baseurl=.*|baseurl=file://$PWD/release/rpm|" -e "s|^gpgkey=.*|gpgkey=file://$PWD/release/key.asc|" \
            release/luci-ricci.repo >/etc/yum.repos.d/luci-ricci.repo
          dnf install -y --enablerepo=highavailability ricci luci
      - name: Start the programs
        run: for program in ricci luci clustat ccs; do "$program" --version; done

  publish:
    needs: [ubuntu, almalinux]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with:
          ref: gh-pages
          path: published
      - *download-release
      - name: Push the folder
        working-directory: published
        run: |
          rsync --recursive --checksum --delete --exclude '/.*' ../release/ .
          git add --all
          git -c user.name="$GITHUB_ACTOR" -c user.email="$GITHUB_ACTOR@users.noreply.github.com" \
            commit --message "Release $GITHUB_REF_NAME"
          git push
