#!/usr/bin/env bash
# Usage: tools/proto-check.sh [--record]
# Fails if a change of the .proto files breaks the clients or the stored data of the previous release. It compares with
# recorded descriptors, so it also works in a shallow clone. After a release, --record writes them from the git history.
set -euo pipefail
cd "$(dirname "$0")/.."

commit=$(sed -n 's/^commit=//p' tools/previous-release.sh)
descriptors=cli/tests/commands/released/$commit/proto.binpb

# What this release removes on purpose, as whole lines of buf without their place. Empty the list after the release.
removed=(
  'Previously present field "1" with name "protocol" on message "Hello" was deleted.'
  'Previously present field "20" with name "guards_tables" on message "RouteConfig" was deleted.'
  'Previously present field "9" with name "copies_batches" on message "Hello" was deleted.'
  'Previously present field "10" with name "marks_origin" on message "Hello" was deleted.'
  'Previously present field "11" with name "keeps_offsets" on message "Hello" was deleted.'
  'Previously present field "12" with name "limits_rates" on message "Hello" was deleted.'
  'Previously present field "40" with name "filters_batches" on message "Hello" was deleted.'
  'Previously present field "41" with name "applies_record_rules" on message "Hello" was deleted.'
  'Previously present field "80" with name "recompresses_batches" on message "Hello" was deleted.'
  'Previously present field "90" with name "holds_ambiguous_ids" on message "Hello" was deleted.'
  'Previously present field "91" with name "tags_copies" on message "Hello" was deleted.'
  'Previously present field "9" with name "exact" on message "MoveGroupsRequest" was deleted.'
)

case "$*" in
  '')
    # buf exits with 100 if it has findings.
    findings=$(tools/buf.sh breaking proto/proto --against "$descriptors") || [ $? -eq 100 ]
    if cut -d: -f4- <<<"$findings" | grep -vxFf <(printf '%s\n' '' "${removed[@]}") >&2; then
      echo "error: the .proto files must stay compatible with the previous release, commit $commit" >&2
      exit 1
    fi ;;
  --record)
    git archive "$commit:proto/proto" | tools/buf.sh build --exclude-source-info -o "$descriptors" -- '-#format=tar' ;;
  *) echo "usage: tools/proto-check.sh [--record]" >&2; exit 2 ;;
esac
