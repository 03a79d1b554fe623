#!/usr/bin/env bash
# Installs the tools that a build or the tests need, with the system's package manager.
set -euo pipefail

usage() {
  cat <<'TEXT'
Usage: tools/setup.sh build|check|test|chaos|test-faults|test-long|dist|test-dist|path

  build   installs what a build needs: C and C++ compilers, make, the headers
          of OpenSSL, pkg-config, Rust
  test    installs the same, and for the tests git, Java 25 or later, Maven
  chaos   installs the same as test, and iproute2 and util-linux
  check   installs what a build needs, ShellCheck, Pyflakes, Go, Python and buf
  test-faults
          installs the same as chaos, Chromium with its driver, and the KDC
          of MIT Kerberos
  test-long
          installs the same as test-faults, Prometheus, HAProxy, Python
          and Go
  dist    installs what a build needs, and for the packages Perl, Python, jq,
          readelf, dpkg-deb, rpmbuild
  test-dist
          installs the same as test, and debootstrap, systemd-nspawn, rpm
  path    prints the line that makes cargo and replisome available in this
          shell, if it is needed

To install packages, the script needs root or sudo. Without them it prints the
missing packages and exits with 1.
TEXT
}

case "$#:${1:-}" in
  1:build | 1:check | 1:test | 1:chaos | 1:test-faults | 1:test-long | 1:dist | 1:test-dist | 1:path) purpose=$1 ;;
  1:-h | 1:--help | 1:help) usage; exit 0 ;;
  *) usage >&2; exit 2 ;;
esac

# make extends PATH for its own commands. USER_PATH is the PATH of the calling shell.
if [ "$purpose" = path ]; then
  # shellcheck disable=SC2016 # The user's shell expands the variables.
  case ":${USER_PATH:-$PATH}:" in
    *":$HOME/.cargo/bin:"*) ;;
    *) printf '\nTo use cargo and replisome in this shell, run:\n  export PATH="$HOME/.cargo/bin:$PATH"\n' ;;
  esac
  exit 0
fi

root=$(cd "$(dirname "$0")/.." && pwd)
export PATH="$HOME/.cargo/bin:$PATH"

say() { printf '%s\n' "$*" >&2; }
has() { command -v "$1" >/dev/null 2>&1; }

package_manager() {
  for name in apt-get dnf apk pacman zypper; do
    if has "$name"; then echo "$name"; return; fi
  done
  echo none
}

# Prints the package that contains a tool.
package_of() {
  case "$1:$manager" in
    cc:apk) echo build-base ;;
    cc:pacman) echo base-devel ;;
    cc:*) echo gcc ;;
    c++:apt-get) echo g++ ;;
    c++:apk) echo build-base ;;
    c++:pacman) echo base-devel ;;
    c++:*) echo gcc-c++ ;;
    make:*) echo make ;;
    openssl:apt-get) echo libssl-dev pkg-config ;;
    openssl:dnf) echo openssl-devel pkgconf-pkg-config ;;
    openssl:apk) echo openssl-dev pkgconf ;;
    openssl:pacman) echo openssl pkgconf ;;
    openssl:zypper) echo libopenssl-devel pkg-config ;;
    git:*) echo git ;;
    curl:*) echo curl ;;
    certificates:*) echo ca-certificates ;;
    headers:apt-get) echo libc6-dev ;;
    headers:dnf) echo glibc-devel ;;
    headers:zypper) echo glibc-devel ;;
    headers:apk) echo build-base linux-headers ;;
    headers:pacman) echo glibc ;;
    java:apt-get) echo openjdk-25-jdk-headless ;;
    java:dnf) echo java-25-openjdk-devel ;;
    java:apk) echo openjdk25-jdk ;;
    java:pacman) echo jdk25-openjdk ;;
    java:zypper) echo java-25-openjdk-devel ;;
    go:apt-get) echo golang-go ;;
    go:dnf) echo golang ;;
    maven:*) echo maven ;;
    python:apt-get) echo python3-venv ;;
    python:pacman) echo python ;;
    python:*) echo python3 ;;
    pyflakes:apt-get) echo pyflakes3 ;;
    pyflakes:apk) echo py3-pyflakes ;;
    pyflakes:pacman) echo python-pyflakes ;;
    pyflakes:*) echo python3-pyflakes ;;
    chromedriver:apt-get) echo chromium chromium-driver ;;
    chromedriver:apk) echo chromium chromium-chromedriver ;;
    chromedriver:pacman) echo chromium ;;
    chromedriver:*) echo chromium chromedriver ;;
    kdc:apt-get) echo krb5-kdc krb5-admin-server krb5-user ;;
    kdc:dnf) echo krb5-server krb5-workstation ;;
    kdc:apk) echo krb5-server krb5 ;;
    kdc:pacman) echo krb5 ;;
    kdc:zypper) echo krb5-server krb5-client ;;
    shellcheck:dnf | shellcheck:zypper) echo ShellCheck ;;
    ip:dnf) echo iproute ;;
    ip:*) echo iproute2 ;;
    nsenter:*) echo util-linux ;;
    readelf:*) echo binutils ;;
    dpkg-deb:*) echo dpkg ;;
    rpmbuild:dnf | rpmbuild:zypper) echo rpm-build ;;
    rpmbuild:pacman) echo rpm-tools ;;
    rpmbuild:*) echo rpm ;;
    systemd-nspawn:*) echo systemd-container ;;
    *) echo "$1" ;;
  esac
}

compiles_c() { printf '#include <stdlib.h>\nint main(void){return 0;}\n' | cc -fsyntax-only -x c - 2>/dev/null; }
has_openssl() { has pkg-config && pkg-config --exists openssl; }
# The build of the bundled OpenSSL needs Perl modules that minimal Perl packages lack.
has_perl_modules() { perl -MFindBin -MIPC::Cmd -MFile::Compare -MFile::Copy -MTime::Piece -e1 2>/dev/null; }
pinned_rust() { sed -n 's/^channel *= *"\(.*\)"/\1/p' "$root/rust-toolchain.toml"; }
# rustup downloads the pinned version. Without rustup, cargo itself must be new enough.
has_rust() {
  has cargo || return 1
  if has rustup; then return 0; fi
  local own
  own=$(cargo --version 2>/dev/null | cut -d ' ' -f 2)
  [ "$(printf '%s\n' "$(pinned_rust)" "$own" | sort -V | head -n 1)" = "$(pinned_rust)" ]
}
# Since 1.21, Go downloads the version that go.mod names.
has_go() { has go && [ -n "$(go env GOTOOLCHAIN)" ]; }
has_kdc() { for tool in krb5kdc kadmin.local kinit; do PATH=$PATH:/usr/sbin:/sbin has "$tool" || return 1; done; }
has_java() {
  has java && has keytool || return 1
  local major
  major=$(java -version 2>&1 | sed -n 's/.* version "\([0-9]*\).*/\1/p' | head -n 1)
  [ "${major:-0}" -ge 25 ]
}

missing_tools() {
  has cc || echo cc
  if has cc && ! compiles_c; then echo headers; fi
  has g++ || has clang++ || has c++ || echo c++
  has make || echo make
  if [ "${OPENSSL_NO_VENDOR:-1}" = 0 ]; then has_perl_modules || echo perl; else has_openssl || echo openssl; fi
  if ! has_rust && ! has rustup; then has curl || { echo curl; echo certificates; }; fi
  if [ "$purpose" = test-long ]; then has prometheus && has promtool || echo prometheus; fi
  if [ "$purpose" = test-long ]; then PATH=$PATH:/usr/sbin:/sbin has haproxy || echo haproxy; fi
  if [ "$purpose" = check ]; then has shellcheck || echo shellcheck; fi
  if [ "$purpose" = check ]; then has pyflakes3 || has pyflakes || echo pyflakes; fi
  case $purpose in check | dist | test-long) python3 -c 'import ensurepip, venv' 2>/dev/null || echo python ;; esac
  case $purpose in check | test-long) has_go || echo go ;; esac
  case $purpose in test-faults | test-long) has chromedriver || echo chromedriver ;; esac
  case $purpose in test-faults | test-long) has_kdc || echo kdc ;; esac
  case $purpose in
    chaos | test-faults | test-long) for tool in ip nsenter; do PATH=$PATH:/usr/sbin:/sbin has "$tool" || echo "$tool"; done ;;
  esac
  if [[ $purpose =~ ^(test|test-faults|test-long|test-dist|chaos)$ ]]; then
    has git || echo git
    has_java || echo java
    has mvn || echo maven
  fi
  if [ "$purpose" = dist ]; then
    has_perl_modules || echo perl
    for tool in jq readelf dpkg-deb rpmbuild; do has "$tool" || echo "$tool"; done
  fi
  if [ "$purpose" = test-dist ]; then
    for tool in debootstrap systemd-nspawn rpm; do has "$tool" || echo "$tool"; done
  fi
  return 0
}

install_packages() {
  local as_root=()
  if [ "$(id -u)" -ne 0 ]; then
    if has sudo && sudo -n true 2>/dev/null; then as_root=(sudo -n)
    elif has sudo && [ -t 0 ]; then as_root=(sudo)
    else
      say "missing packages: $*"
      say "install them as root, for example: $(install_line "$@")"
      exit 1
    fi
  fi
  say "installing: $*"
  case "$manager" in
    apt-get)
      "${as_root[@]}" apt-get update -qq
      "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive DEBCONF_NOWARNINGS=yes \
        apt-get install -y -qq --no-install-recommends "$@" >/dev/null ;;
    dnf) "${as_root[@]}" dnf install -y -q "$@" ;;
    apk) "${as_root[@]}" apk add -q "$@" ;;
    pacman) "${as_root[@]}" pacman -Sy --needed --noconfirm "$@" ;;
    zypper) "${as_root[@]}" zypper --non-interactive install "$@" ;;
  esac
}

install_line() {
  case "$manager" in
    apk) echo "apk add $*" ;;
    pacman) echo "pacman -S $*" ;;
    *) echo "$manager install $*" ;;
  esac
}

install_rust() {
  if ! has rustup; then
    say "installing Rust with rustup into ~/.cargo"
    local script
    script=$(mktemp)
    if ! curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs -o "$script"; then
      rm -f "$script"
      say "cannot fetch https://sh.rustup.rs; install the package rustup, or Rust from https://rustup.rs"
      exit 1
    fi
    RUSTUP_INIT_SKIP_PATH_CHECK=yes sh "$script" -y -q --profile minimal --default-toolchain none --no-modify-path
    rm -f "$script"
  fi
  # The rustup package of a distribution may lack the cargo proxy until a default toolchain is set.
  if ! has cargo; then rustup default "$(pinned_rust)" >&2; fi
}

manager=$(package_manager)
mapfile -t tools < <(missing_tools)
if [ "${#tools[@]}" -gt 0 ]; then
  if [ "$manager" = none ]; then
    say "missing: ${tools[*]}; no known package manager was found (apt-get, dnf, apk, pacman, zypper)"
    exit 1
  fi
  packages=()
  for tool in "${tools[@]}"; do
    read -r -a names <<<"$(package_of "$tool")"
    packages+=("${names[@]}")
  done
  install_packages "${packages[@]}"
fi
has_rust || install_rust

# rust-toolchain.toml pins the toolchain. Some rustup versions do not install it automatically.
cd "$root"
if has rustup && ! cargo --version >/dev/null 2>&1; then
  rustup toolchain install "$(pinned_rust)" --profile minimal --component rustfmt --component clippy >&2
fi
if ! cargo --version >/dev/null 2>&1; then
  say "cargo does not run: $(cargo --version 2>&1 | head -n 1)"
  exit 1
fi

# Check again, because an old version, for example of Java, may still come first in PATH.
mapfile -t tools < <(missing_tools)
if [ "${#tools[@]}" -gt 0 ]; then
  say "still missing after the installation: ${tools[*]}"
  exit 1
fi

if [ "$purpose" = check ]; then tools/buf.sh --version >/dev/null; fi
