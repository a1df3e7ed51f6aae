# The packages that need the Android NDK, Xcode or an ARM64 machine.
name: Platforms

on:
  push:
    tags: ["v*"]
  schedule:
    - cron: 17 3 * * 6
  workflow_dispatch:

permissions:
  contents: read

env:
  RUST: 1.100.1

jobs:
  android:
    # The image has the Android SDK and the NDK.
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: gradle/actions/setup-gradle@v5
        with:
          gradle-version: 9.3.1
      - run: |
          rustup toolchain install "$RUST" --profile minimal --target aarch64-linux-android,armv7-linux-androideabi,x86_64-linux-android
          rustup default "$RUST"
      - run: clients/kotlin/android.sh :sample:assembleRelease
      - uses: actions/upload-artifact@v4
        with:
          name: android
          if-no-files-found: error
          path: |
            clients/kotlin/target/throng.aar
            clients/kotlin/target/android-repository
            clients/kotlin/target/android-symbols

  apple:
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: |
          rustup toolchain install "$RUST" --profile minimal --target aarch64-apple-ios,aarch64-apple-ios-sim,x86_64-apple-ios,aarch64-apple-darwin
          rustup default "$RUST"
      - run: clients/swift/package.sh dist
      - name: Build the code of the manual for iPhones and both simulators
        run: |
          mkdir -p "$RUNNER_TEMP/manual/Sources/Manual"
          tar -xzf dist/throng-swift.tar.gz -C "$RUNNER_TEMP"
          # shellcheck disable=SC2016 # The backticks are Markdown.
          sed -n '/^```swift$/,/^```$/{/^```/!p;}' docs/clients/ios.md >"$RUNNER_TEMP/manual/Sources/Manual/Manual.swift"
          cd "$RUNNER_TEMP/manual"
          cat >Package.swift <<'END'
          // swift-tools-version: 6.0
          import PackageDescription
          let package = Package(
            name: "Manual", platforms: [.iOS(.v15)],
            products: [.library(name: "Manual", type: .dynamic, targets: ["Manual"])],
            dependencies: [.package(name: "throng", path: "../throng-swift")],
            targets: [.target(name: "Manual", dependencies: [.product(name: "Throng", package: "throng")])])
          END
          xcodebuild -scheme Manual -destination generic/platform=iOS -destination 'generic/platform=iOS Simulator' CODE_SIGNING_ALLOWED=NO
      - uses: actions/upload-artifact@v4
        with:
          name: apple
          if-no-files-found: error
          path: dist/throng-swift.tar.gz

  arm64:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 180
    # Debian 12's C library is the oldest that the packages support.
    container: rust:1.100.1-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: cargo test --locked
      - run: deploy/package.sh
      - run: target/dist/throng replay docs/sample-trace.jsonl --embedded --chaos leader-kill=3
      - uses: actions/upload-artifact@v4
        with:
          name: arm64
          if-no-files-found: error
          path: target/package
