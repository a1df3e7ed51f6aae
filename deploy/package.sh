#!/usr/bin/env bash
# Builds a Debian package, and a tar archive for other systems. Both contain the binary, man pages, shell completions, systemd units,
# Prometheus alerts, a Grafana dashboard, the history converters and the conformance suite.
#
#   deploy/package.sh [--machine x86_64|aarch64] [--binary PATH] [--out FOLDER]
#
# Without --binary the programs are built first, with the profile `dist`. With it, throng-conformance is taken from the same directory.
# The packages are for the binary's machine, by default this one. Another one needs its GNU cross-compiler and qemu-user.
# DEBFULLNAME and DEBEMAIL name the package's maintainer.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

fail() {
    echo "$1" >&2
    exit 2
}

binary=
machine=
out=target/package
while [ $# -gt 0 ]; do
    case $1 in
    --binary) binary=$2 ;;
    --machine) machine=$2 ;;
    --out) out=$2 ;;
    *) fail "unknown option $1: deploy/package.sh [--machine x86_64|aarch64] [--binary PATH] [--out FOLDER]" ;;
    esac
    shift 2
done
if [ -n "$binary" ]; then
    # The field e_machine of the ELF header.
    case $(od -A n -t x1 -j 18 -N 2 "$binary") in
    ' 3e 00') found=x86_64 ;;
    ' b7 00') found=aarch64 ;;
    *) found=$(uname -m) ;;
    esac
    [ "${machine:=$found}" = "$found" ] || fail "$binary is for $found, not for $machine"
fi

# For another machine: the prefix of its tools, and the emulator in which its binary writes the man pages and configurations.
prefix='' emulator=()
if [ "${machine:=$(uname -m)}" != "$(uname -m)" ]; then
    [[ $machine =~ ^(x86_64|aarch64)$ ]] || fail "--machine is x86_64 or aarch64, not $machine"
    prefix=$machine-linux-gnu- emulator=("qemu-$machine" -L "/usr/$machine-linux-gnu")
    for tool in "${prefix}gcc" "qemu-$machine"; do
        command -v "$tool" >/dev/null || fail "$tool is missing: see \"ARM64\" in docs/operate/install.md"
    done
fi
if [ -z "$binary" ]; then
    triple=${prefix:+$machine-unknown-linux-gnu}
    cargo build --locked --profile dist --package throng --package throng-conformance --bins \
        ${triple:+--target "$triple" --config "target.$triple.linker='${prefix}gcc'"}
    binary=${CARGO_TARGET_DIR:-target}/${triple:+$triple/}dist/throng
fi
throng=("${emulator[@]}" "$binary")

# Installed files are world-readable, regardless of the builder's umask.
umask 022
version=$("${throng[@]}" --version | cut -d ' ' -f 2)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root

install -D -m 755 "$binary" "$root/usr/bin/throng"
suite=$(dirname "$binary")/throng-conformance
if [ -x "$suite" ]; then
    install -m 755 "$suite" "$root/usr/bin"
else
    echo "$suite does not exist: the packages lack the conformance suite" >&2
fi
if command -v "${prefix}strip" >/dev/null; then
    "${prefix}strip" --strip-debug "$root/usr/bin/"*
fi
"${throng[@]}" manual "$root/usr/share" >/dev/null
find "$root/usr/share/man" -type f -exec gzip --best --no-name {} +
install -D -m 644 -t "$root/usr/lib/systemd/system" deploy/systemd/*.service
install -D -m 644 deploy/systemd/throng.sysusers "$root/usr/lib/sysusers.d/throng.conf"
install -D -m 644 -t "$root/usr/share/throng" deploy/prometheus.yml deploy/grafana.json
install -D -m 644 -t "$root/usr/share/throng/convert" tools/convert/*.py clients/web/page/dist/emoji.json
rm "$root/usr/share/throng/convert/"test_*
for page in README.md CHANGELOG.md LICENSE-* docs/*.md docs/*/*.md docs/*/*/*.md; do
    install -D -m 644 "$page" "$root/usr/share/doc/throng/$page"
done

# The example configurations, with the units' absolute paths, so that they work from any working directory.
for kind in core gateway; do
    "${throng[@]}" config "$kind" |
        sed -e 's|"throng-data-by-hand/core-{id}"|"/var/lib/throng/core-{id}"|' -e 's|"throng-data/tls"|"/var/lib/throng/tls"|' >"$root/usr/share/throng/$kind.toml"
done
# The edge's unit may bind port 443. Like every other address of the examples, it is on loopback until the operator lists the machines.
sed -i -e 's|^# web_socket = .*|web_socket = "127.0.0.1:443"|' -e '/^listen = "127.0.0.1:7444"/a web_socket = "127.0.0.2:443"' "$root/usr/share/throng/gateway.toml"

mkdir -p "$out"
tar --create --gzip --owner 0 --group 0 --directory "$root" --file "$out/throng-$version-$machine.tar.gz" usr
echo "$out/throng-$version-$machine.tar.gz"

if ! command -v dpkg-deb >/dev/null; then
    echo "dpkg-deb is not installed: no Debian package is made" >&2
    exit
fi
case $machine in
x86_64) architecture=amd64 ;;
aarch64) architecture=arm64 ;;
*) architecture=$(dpkg --print-architecture) ;;
esac
# Debian's locations for conffiles and zsh completions.
mkdir -p "$root/etc/throng" "$root/usr/share/zsh/vendor-completions"
mv "$root/usr/share/throng/"*.toml "$root/etc/throng"
mv "$root/usr/share/zsh/site-functions/_throng" "$root/usr/share/zsh/vendor-completions"
rmdir "$root/usr/share/zsh/site-functions"
# The newest glibc symbol version that the binary requires.
libc=$(grep --text --only-matching --no-filename 'GLIBC_2\.[0-9.]*' "$root/usr/bin/"* | sort --version-sort --unique | tail -n 1 | cut -d _ -f 2)
mkdir "$root/DEBIAN"
cat >"$root/DEBIAN/control" <<END
Package: throng
Version: $version
Architecture: $architecture
Maintainer: ${DEBFULLNAME:-throng} <${DEBEMAIL:-root@localhost}>
Section: net
Priority: optional
Installed-Size: $(du --summarize --block-size 1024 "$root" | cut -f 1)
Depends: libc6 (>= $libc), libgcc-s1, ca-certificates
Suggests: python3 (>= 3.15)
Description: group chat without a member limit
 Core nodes store messages, edges deliver them to clients by QUIC,
 WebTransport and WebSocket.
END
printf '%s\n' /etc/throng/core.toml /etc/throng/gateway.toml >"$root/DEBIAN/conffiles"
cat >"$root/DEBIAN/postinst" <<'END'
#!/bin/sh
set -e
if command -v systemd-sysusers >/dev/null; then
    systemd-sysusers throng.conf
fi
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
fi
END
cat >"$root/DEBIAN/prerm" <<'END'
#!/bin/sh
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then
    for unit in $(systemctl list-units --all --plain --no-legend 'throng-core@*' 'throng-edge@*' | cut -d ' ' -f 1); do
        systemctl disable --now "$unit"
    done
fi
END
chmod 755 "$root/DEBIAN/postinst" "$root/DEBIAN/prerm"
dpkg-deb --root-owner-group -Zgzip --build "$root" "$out/throng_${version}_$architecture.deb" >/dev/null
echo "$out/throng_${version}_$architecture.deb"
