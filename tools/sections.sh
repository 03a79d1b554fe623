#!/usr/bin/env bash
# Functions that run a script as timed sections. Source this file after `set -e`, so that a failure ends the script.

# One line for each section that has passed: its time, and from column 10 its title.
times=()
# Set by `resume_sections`: the commit under test, and the file that keeps `times` between runs.
tested_commit=
passed_file=

# Runs a command under a title, unless it has passed in an earlier run.
section() { # TITLE COMMAND...
  if has_passed "$1"; then
    printf '\n=== %s: passed earlier on this commit\n' "$1"
  else
    build_section "$@"
  fi
}

# Runs a command even if it has passed earlier: later sections need its files, which another build may have replaced.
build_section() { # TITLE COMMAND...
  local started=$SECONDS
  printf '\n=== %s\n' "$1"
  "${@:2}"
  if has_passed "$1"; then return; fi
  times+=("$(printf '%5d s  %s' "$((SECONDS - started))" "$1")")
  if [ -n "$passed_file" ]; then
    require_tested_commit
    echo "${times[-1]}" >>"$passed_file"
  fi
}

# From now on, records the passed sections in DIRECTORY, and skips those that have passed on the current commit.
resume_sections() { # DIRECTORY
  tested_commit=$(git rev-parse HEAD)
  require_tested_commit
  passed_file=$1/$tested_commit
  mkdir -p "$1"
  touch "$passed_file"
  mapfile -t times <"$passed_file"
  # A command may handle Ctrl-C and exit with 0. It has not passed then.
  trap 'exit 130' INT
}

print_times() {
  printf '%s\n' "${times[@]}" | awk '{ print; total += $1 } END { printf "%5d s  in total\n", total }'
}

has_passed() { # TITLE
  [ -n "$passed_file" ] && grep -qxF -e "$1" <(cut -c 10- "$passed_file")
}

require_tested_commit() {
  if ! git diff --quiet "$tested_commit" --; then
    echo "error: tracked files differ from commit ${tested_commit:0:7}; commit or undo the changes, and start again" >&2
    exit 1
  fi
}
