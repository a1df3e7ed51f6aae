name: Script

on:
  workflow_call:
    inputs:
      script:
        description: The name of a script in .ci
        type: string
        required: true
      part:
        description: Its argument, if it has one
        type: string
        default: ""

permissions:
  contents: read

jobs:
  script:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      # The pinned toolchain. The scripts install Debian 12's packages, and build-budget.json names this compiler.
      image: rust:1.100.1-bookworm
      # Tests create network and mount namespaces.
      options: --privileged --shm-size 2g
    steps:
      - uses: actions/checkout@v4
        with:
          # The checks build earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - name: Install the toolchains that are too old in Debian 12
        # The sysroot's glibc must not be newer than Debian's. conda-forge's Maven only fetches the required one.
        run: |
          micromamba create --quiet --yes --prefix /opt/toolchains --override-channels --channel conda-forge \
            gcc=16 gxx=16 sysroot_linux-64=2.34 cmake=4.4 python=3.15 openjdk=25 maven nodejs=26
          PATH=/opt/toolchains/bin:$PATH mvn --quiet --batch-mode dependency:copy \
            -Dartifact=org.apache.maven:apache-maven:3.10.3:tar.gz:bin -DoutputDirectory=/opt
          tar --extract --file /opt/apache-maven-3.10.3-bin.tar.gz --directory /opt
          printf '%s\n' /opt/toolchains/bin /opt/apache-maven-3.10.3/bin >>"$GITHUB_PATH"
      - run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup component add clippy rustfmt
          rustup target add aarch64-apple-darwin aarch64-apple-ios aarch64-linux-android x86_64-pc-windows-msvc
      - run: '".ci/$SCRIPT" ${PART:+"$PART"}'
        env:
          SCRIPT: ${{ inputs.script }}
          PART: ${{ inputs.part }}
