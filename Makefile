# The commands for users and developers. `make help` lists them.
#
# `check` never changes files in the tree; `fix` does. Each target first installs the tools that it needs
# (tools/setup.sh).

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.PHONY: demo install dist test test-dist test-faults test-long test-one chaos bugs fuzz deny bench bench-control check fix help
.PHONY: scenarios histories playground doc release-check

# `make install` writes to its folder `bin`.
PREFIX = $(HOME)/.cargo

# rustup installs its programs here. A shell that was opened earlier does not have this folder in its PATH.
export USER_PATH := $(PATH)
export PATH := $(HOME)/.cargo/bin:$(PATH)

# Part of the version of each binary.
export REPLISOME_COMMIT := $(shell tools/commit.sh)

demo: ## run a fleet on embedded brokers, without Docker or Java
	@tools/setup.sh build
	@test -e "$$(tools/target-directory.sh)/debug/replisome" \
	  || echo "building replisome; the first build takes 5 to 10 minutes on two cores"
	@tools/cargo.sh build --bin replisome
	@"$$(tools/target-directory.sh)/debug/replisome" demo $(ARGS)

playground: ## run two Kafka brokers and a fleet, for docs/tutorial.md
	@tools/setup.sh test
	@tools/playground.sh

install: ## install a release build into ~/.cargo/bin
	@tools/setup.sh build
	@cargo build --release --locked -p replisome
	@install -Dv "$$(tools/target-directory.sh)/release/replisome" "$(PREFIX)/bin/replisome"
	@tools/setup.sh path

dist: ## build an archive, a .deb and an .rpm; ARCH=aarch64 for arm64
	@tools/setup.sh dist
	@tools/dist.sh $(ARCH)

test: ## run the unit tests, and each main job on real Kafka
	@tools/setup.sh test
	@tools/test.sh quick

scenarios: ## run whole fleets in simulated time; needs no Kafka
	@tools/setup.sh build
	@tools/test.sh scenarios

histories: ## search histories in simulated time; SEED=FIRST, COUNT=200
	@tools/setup.sh build
	@REPLISOME_FIRST_HISTORY="$(SEED)" REPLISOME_HISTORIES="$(COUNT)" tools/test.sh histories

test-faults: ## run the scenarios, the fault tests on real Kafka, and chaos
	@tools/setup.sh test-faults
	@tools/test.sh faults

test-long: ## run the tests before a release; needs an idle machine
	@tools/setup.sh test-long
	@tools/test.sh long

test-dist: ## test the packages of make dist on a bare Debian; needs root
	@tools/setup.sh test-dist
	@tools/dist-test.sh

release-check: ## run test-long, dist and test-dist; resumes; needs root
	@for purpose in test-long dist test-dist; do tools/setup.sh "$$purpose"; done
	@tools/test.sh release

test-one: ## run the tests whose names contain NAME=TEXT, REPEAT=N times
	@tools/setup.sh test
	@tools/test.sh one "$(NAME)" "$(REPEAT)"

chaos: ## inject faults; SCENARIOS=faults, random or migrations
	@tools/setup.sh chaos
	@tools/chaos.sh $(SCENARIOS) $(ARGS)

bugs: ## plant known bugs, and count the simulations that find them
	@tools/setup.sh build
	@tools/bugs.sh

fuzz: ## run each fuzz target for ten minutes; ARGS=30 for 30 s
	@tools/setup.sh build
	@tools/fuzz.sh $(ARGS)

deny: ## check licenses, sources and known weaknesses of dependencies
	@tools/setup.sh build
	@tools/deny.sh $(ARGS)

bench-control: ## benchmark the controllers; ARGS=--json for scripts
	@tools/setup.sh build
	@cargo build --release --locked -p replisome -p replisome-scale
	@cd "$$(tools/target-directory.sh)/release" && ./replisome-scale --console ./replisome $(ARGS)

bench: ## run all benchmarks; resumes; BIN=FILE measures that binary
	@tools/setup.sh chaos
	@test -n "$(BIN)" || cargo build --release --locked -p replisome
	@cargo build --release --locked -p replisome-scale -p replisome-bench
	@target=$$(tools/target-directory.sh) \
	  && binary=$$(realpath -e "$(or $(BIN),$$target/release/replisome)") \
	  && REPLISOME_BIN="$$binary" "$$target/release/replisome-bench" \
	    --scale "$$target/release/replisome-scale" --output "$$target/bench" $(ARGS)

check: ## check formatting, lints and .proto files; change nothing
	@tools/setup.sh check
	@git grep -Ilz '^#!.*sh$$' -- ':!*.md' ':!*.rs' | xargs -0 shellcheck
	@cd tests/go && diff /dev/null <(gofmt -d .) && go vet ./...
	@$$(command -v pyflakes3 || echo pyflakes) tests/python
	@tools/actionlint.sh .github/workflows/*.yml
	@tools/proto-check.sh
	@cargo fmt --all --check
	@cargo clippy --workspace --all-targets --locked -- -D warnings

# It selects the same packages and features as clippy above, so cargo does not check the dependencies again.
doc: ## build the API docs of the crates; fail on warnings
	@tools/setup.sh build
	@RUSTDOCFLAGS="-D warnings" cargo doc --workspace --lib --no-deps --locked --keep-going

fix: ## format the code and apply lint suggestions
	@tools/setup.sh build
	@cargo clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	@cargo fmt --all

help: ## print this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-13s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
