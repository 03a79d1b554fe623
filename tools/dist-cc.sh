#!/usr/bin/env bash
# Usage: tools/dist-cc.sh cc|c++ ZIG_TARGET ARGUMENT...
# The compiler for librdkafka in tools/dist.sh. zig refuses --version together with a version of glibc in its target, and
# librdkafka's configure script would then silently take the compiler of this machine.
set -euo pipefail

if [ "${*:3}" = --version ]; then exec cargo-zigbuild zig "$1" -- --version; fi
exec cargo-zigbuild zig "$1" -- -target "${@:2}"
