#!/usr/bin/env bash
# Usage: tools/dist.sh [x86_64|aarch64]...
# Writes an archive, a .deb, an .rpm and an SBOM for each architecture, and their checksums, to the folder `dist` of the
# target directory. The default is the architecture of this machine.
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "$0")/.."
umask 022

# The glibc of RHEL 8 and Debian 10. zig compiles and links against it on any machine.
glibc=2.28
toolchain=(ziglang==0.17.1 cargo-zigbuild==0.25.1)
declare -A debian_architectures=([x86_64]=amd64 [aarch64]=arm64)

say() { printf '%s\n' "$*" >&2; }
fail() { say "error: $*"; exit 1; }

install_toolchain() {
  [ -x "$target/dist-tools/bin/pip" ] || python3 -m venv "$target/dist-tools"
  "$target/dist-tools/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: "${toolchain[@]}"
  # CC cannot contain the path of the checkout, which may have spaces.
  install tools/dist-cc.sh "$target/dist-tools/bin/replisome-cc"
  PATH=$target/dist-tools/bin:$PATH
}

binary_of() { echo "$target/$1-unknown-linux-gnu/release/replisome"; }

build() { # ARCHITECTURE
  local triple=$1-unknown-linux-gnu
  rustc --print target-libdir --target "$triple" | xargs -d '\n' test -d || rustup target add "$triple"
  # librdkafka's configure script reads only CC and CXX, and must not find the libraries of this machine.
  # jemalloc fails on pages that are larger than it was built for, and arm64 kernels use up to 64 KiB.
  CC="replisome-cc cc $1-linux-gnu.$glibc" CXX="replisome-cc c++ $1-linux-gnu.$glibc" \
    PKG_CONFIG_LIBDIR=/nonexistent OPENSSL_NO_VENDOR=0 AARCH64_UNKNOWN_LINUX_GNU_JEMALLOC_SYS_WITH_LG_PAGE=16 \
    REPLISOME_COMMIT=$(tools/commit.sh) cargo zigbuild --release --locked -p replisome --target "$triple.$glibc"
  check_libraries "$(binary_of "$1")"
}

check_libraries() { # BINARY
  local newest others
  newest=$(readelf --version-info "$1" | sed -n 's/.*Name: GLIBC_\([^ ]*\).*/\1/p' | sort -V | tail -n 1)
  [ -n "$newest" ] || fail "$1 names no version of glibc"
  printf '%s\n' "$newest" "$glibc" | sort -VC || fail "$1 needs glibc $newest; the limit is $glibc"
  others=$(readelf --dynamic "$1" | sed -En '/NEEDED/ { /\[(lib(c|m|dl|rt|util|pthread)\.so|ld-linux)/ !p }')
  [ -z "$others" ] || fail "$1 needs more than glibc: $others"
  say "$1 needs only glibc $newest"
}

# The files that are equal for all architectures. A binary for this machine generates some of them.
stage_shared() { # DIRECTORY
  local replisome share=$1/usr/share
  replisome=$(binary_of "$host")
  install -D -m 0644 -t "$1/etc/replisome" deploy/packages/etc/*
  install -D -m 0644 -t "$share/replisome" deploy/packages/defaults/*
  install -t "$share/replisome" deploy/packages/setup
  install -D -m 0644 -t "$1/usr/lib/systemd/system" deploy/packages/systemd/*
  install -D -m 0644 -t "$share/doc/replisome" README.md CHANGELOG.md SECURITY.md LICENSE
  cp -r --no-preserve=mode docs "$share/doc/replisome"
  mkdir -p "$share"/{bash-completion/completions,fish/vendor_completions.d,zsh/site-functions}
  "$replisome" completions bash >"$share/bash-completion/completions/replisome"
  "$replisome" completions fish >"$share/fish/vendor_completions.d/replisome.fish"
  "$replisome" completions zsh >"$share/zsh/site-functions/_replisome"
  "$replisome" man-pages "$share/man/man1"
  gzip -9n "$share"/man/man1/*
}

# `cargo tree` knows the features of this one binary. `cargo metadata` would add the dependencies of the tests.
sbom() { # ARCHITECTURE
  cargo tree --locked -p replisome --target "$1-unknown-linux-gnu" --edges normal,build --prefix depth --format '|{p}|{l}|' \
    | jq --null-input --raw-input --from-file tools/dist-sbom.jq
}

# The archive is for /usr/local.
pack_archive() { # TREE NAME
  local folder=$scratch/$2
  cp -a "$1/usr" "$folder"
  cp -a "$1/etc" "$folder"
  sed -i 's|/usr/|/usr/local/|' "$folder"/lib/systemd/system/* "$folder"/etc/replisome/* "$folder"/share/replisome/*
  tar --create --gzip --sort=name --owner=0 --group=0 --numeric-owner --file "$packages/$2.tar.gz" -C "$scratch" "$2"
}

pack_rpm() { # TREE ARCHITECTURE
  rpmbuild -bb --quiet --target "$2-linux" --define "package_version $version" --define "tree $1" \
    --define "_topdir $scratch/rpm" --define "_buildhost localhost" deploy/packages/replisome.spec
  mv "$scratch/rpm/RPMS/$2"/*.rpm "$packages"
}

pack_deb() { # TREE ARCHITECTURE
  local tree=$1-deb
  cp -a "$1" "$tree"
  mv "$tree"/usr/share/zsh/{site-functions,vendor-completions}
  mv "$tree"/usr/share/doc/replisome/{LICENSE,copyright}
  install -D -t "$tree/DEBIAN" deploy/packages/deb/{postinst,prerm,postrm}
  sed "s/@VERSION@/$version-1/; s/@ARCHITECTURE@/${debian_architectures[$2]}/; s/@GLIBC@/$glibc/
    s/@KIBIBYTES@/$(du -sk "$1" | cut -f 1)/" deploy/packages/deb/control >"$tree/DEBIAN/control"
  (cd "$tree" && find etc -type f -printf '/%p\n' | sort >DEBIAN/conffiles)
  (cd "$tree" && find usr -type f -exec md5sum {} + | sort -k 2 >DEBIAN/md5sums)
  dpkg-deb --build --root-owner-group -Zgzip -z6 "$tree" "$packages" >/dev/null
}

pack() { # ARCHITECTURE
  local tree=$scratch/$1 name=replisome-$version-linux-$1
  stage_shared "$tree"
  install -D -t "$tree/usr/bin" "$(binary_of "$1")"
  sbom "$1" >"$packages/$name.cdx.json"
  cp "$packages/$name.cdx.json" "$tree/usr/share/doc/replisome/sbom.cdx.json"
  tools/licenses.sh "$1-unknown-linux-gnu" >"$tree/usr/share/doc/replisome/THIRD-PARTY-LICENSES"
  pack_archive "$tree" "$name"
  pack_rpm "$tree" "$1"
  pack_deb "$tree" "$1"
}

host=$(uname -m)
[ "$(uname -s)" = Linux ] || fail "the packages can only be built on Linux"
mapfile -t architectures < <(printf '%s\n' "${@:-$host}" | sort -u)
for architecture in "$host" "${architectures[@]}"; do
  [ -n "${debian_architectures[$architecture]:-}" ] || fail "architecture $architecture: use x86_64 or aarch64"
done

target=$(tools/target-directory.sh)
version=$(cargo pkgid -p replisome | sed 's/.*[#@]//')
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
packages=$scratch/dist
mkdir "$packages"

install_toolchain
build "$host"
for architecture in "${architectures[@]}"; do
  [ "$architecture" = "$host" ] || build "$architecture"
  pack "$architecture"
done
(cd "$packages" && sha256sum replisome* >SHA256SUMS)
rm -rf "$target/dist"
mv "$packages" "$target/dist"
printf '%s\n' "$target"/dist/*
