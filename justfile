# Shortcuts for contributors. Building and testing need only Cargo; see CONTRIBUTING.md.

set positional-arguments

_list:
    @{{ quote(just_executable()) }} --list --unsorted

# Check the format, the lints and the rules of the tree
check:
    #!/usr/bin/env bash
    set -euo pipefail
    source .ci/common.sh
    # The settings of CI would recompile the contributor's build.
    unset CI RUSTC_WRAPPER
    cargo fmt --all --check
    cargo clippy --locked "${every_target[@]}" -- -D warnings
    cargo test-package throng-tidy --test tree

# Run the quick tier of tests, with Cargo's arguments
test *arguments:
    cargo test "$@"

# Rewrite the generated files, except golden bytes; needs cmake, npm and Swift
generate:
    cargo run --manifest-path tools/flatc/Cargo.toml --target-dir target/flatc -- --rust -o protocol/src/frames/wire protocol/schema/client.fbs
    THRONG_WRITE_VERSION=1 cargo test-package throng-tidy version
    THRONG_WRITE_FEATURES=1 cargo test-package throng-tidy sdk
    THRONG_WRITE_VECTORS=1 cargo test-package throng-protocol
    THRONG_WRITE_CORPUS=1 cargo test-package throng-fuzz
    THRONG_WRITE_SETTINGS=1 cargo test-package throng-server reference
    THRONG_WRITE_OPENAPI=1 cargo test-package throng-server-api --lib openapi
    npm --prefix clients/web ci
    npm --prefix clients/web run build
    THRONG_WRITE_BINDINGS=1 tests/all --test languages bindings

# Build the manual and the API references as a site, in target/site
docs:
    tools/site/build
