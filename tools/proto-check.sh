#!/usr/bin/env bash
# Usage: tools/proto-check.sh [--record]
# Fails if a change of the .proto files breaks the clients or the stored data of the previous release. It compares with
# recorded descriptors, so it also works in a shallow clone. After a release, --record writes them from the git history.
set -euo pipefail
cd "$(dirname "$0")/.."

commit=$(sed -n 's/^commit=//p' tools/previous-release.sh)
descriptors=cli/tests/commands/released/$commit/proto.binpb

case "$*" in
  '')
    if ! tools/buf.sh breaking proto/proto --against "$descriptors"; then
      echo "error: the .proto files must stay compatible with the previous release, commit $commit" >&2
      exit 1
    fi ;;
  --record)
    git archive "$commit:proto/proto" | tools/buf.sh build --exclude-source-info -o "$descriptors" -- '-#format=tar' ;;
  *) echo "usage: tools/proto-check.sh [--record]" >&2; exit 2 ;;
esac
