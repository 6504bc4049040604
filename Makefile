# Everything that a developer or a CI machine runs. `make test` checks a change; `make help` lists the targets.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c

CARGO ?= cargo
# All builds for tests name the same packages and features, so that they share the compiled libraries.
PACKAGES = --workspace --all-features
# Builds and runs only the unit tests of one folder of src/: `make unit CRATE=engine`.
CRATE ?=
ifneq ($(CRATE),)
unit: PACKAGES = --package $(patsubst vedette-vedette,vedette,vedette-$(CRATE)) --package vedette-test-features
endif
# `make simulation SIMULATION_PROFILE=soak` builds only the engine, with all optimisations.
ifneq ($(SIMULATION_PROFILE),)
simulation: PACKAGES = --package vedette-engine --features sim --profile $(SIMULATION_PROFILE)
else
simulation: PACKAGES = --package vedette-engine --package vedette-test-features
endif
TARGET := $(or $(CARGO_TARGET_DIR),target)
# Runs only tests whose path contains this: `make system TESTS=real::failover`.
TESTS ?=
# Options of the test program: `make simulation OPTIONS=--nocapture`.
OPTIONS ?=
# Tests that start processes run in parallel, because they mostly wait.
TEST_THREADS ?= 4
# These tests run a control plane, which needs much CPU time.
KUBERNETES_TESTS := kubernetes:: guides::
KUBERNETES_THREADS ?= 2
# The tests in tests/daemon that `make check` runs.
DOCUMENTS := documents:: imports:: manifests:: packing:: released:: source_rules::
TEST_BUILD = test $(PACKAGES) --no-fail-fast
# The same sources get the same cases. `make soak` sets another seed.
export PROPTEST_RNG_SEED ?= 1
REPEAT ?= 1
FUZZ_SECONDS ?= 60
FUZZ_TARGETS := requests replies info hello config nodes segments forward imports

# The tests' daemons and data nodes sync many small files. They use /dev/shm if it has 2 GB free, because a
# slow disk would delay them.
MEMORY := $(shell df --output=avail /dev/shm 2>/dev/null | awk 'NR == 2 && $$1 > 2000000 { print "TMPDIR=/dev/shm" }')

# Cargo starts benches through tests/run, and test programs also through tests/harness.
# A crate's tests start in that crate's folder, so the paths are absolute.
RUNNER = --config 'target."cfg(unix)".runner=[$(foreach word,$(1),"$(if $(filter tests/%,$(word)),$(CURDIR)/)$(word)",)]'
RUN = $(call RUNNER,tests/run $(1))
TEST = $(MEMORY) $(CARGO) $(call RUN,$(1) tests/harness) $(TEST_BUILD)

# Outside the gate, a wait of a test ends after a minute. These targets have longer waits.
soak bench packaging: export VEDETTE_TEST_POLL_SECONDS ?= 300
bench-% system-%: export VEDETTE_TEST_POLL_SECONDS ?= 300

# Cargo's profile for `make install` and `make static`. With "lto" the program is smaller, and takes longer to build.
PROFILE := release
dist: PROFILE := lto
HOST = $(shell rustc -vV | sed -n 's/^host: //p')
# Paths of the build machine would make each machine's program different.
RELEASE_FLAGS = $(foreach folder,$(CURDIR)=vedette $(or $(CARGO_HOME),$(HOME)/.cargo)=cargo,--remap-path-prefix=$(folder))
# `vedette version` prints it. Only main.rs reads it, and only the builds of releases set it.
VEDETTE_COMMIT ?= $(shell git describe --always --dirty --abbrev=7 --exclude '*' 2>/dev/null)
# For the Debian package: the program uses the machine's C library, with its security updates and NSS modules.
DYNAMIC = $(TARGET)/$(PROFILE)/vedette
# For `make static`: the program contains the C library and runs in any image.
STATIC_FLAGS = -C target-feature=+crt-static $(RELEASE_FLAGS)
# Packed relocations save 0.6 MB, and need glibc 2.36.
STATIC_FLAGS += -C link-arg=-Wl,-z,pack-relative-relocs
STATIC = $(TARGET)/$(HOST)/$(PROFILE)/vedette

PREFIX ?= /usr/local
DESTDIR ?=

.PHONY: help build build-check build-all external external-quick choose budgets times check test-all retest stress documents record test soak fmt fmt-check lint lint-features lint-scripts doc deny advisories unit daemon simulation system system-servers system-kubernetes packaging conformance conformance-plain conformance-tls conformance-forward fuzz static-build static dynamic-build dist bench bench-table bench-backup bench-restore bench-continuous bench-forward bench-partitions bench-console bench-static bench-kubernetes demo install clean

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

# Without a test, Cargo chooses other features of some libraries, and compiles the daemon a second time.
build: ## build the daemon with debug assertions, and the tests that start it
	$(CARGO) $(TEST_BUILD) --no-run --test daemon --test system --test simulation

build-check:
	$(CARGO) $(TEST_BUILD) --no-run --lib --test daemon

build-all:
	$(CARGO) $(TEST_BUILD) --no-run --lib --test daemon --test system --test simulation

external:
	tests/external/get all

external-quick:
	tests/external/get quick

# Lists the tests that a tier can leave out, and chooses those of `make test`.
choose:
	{ $(CARGO) $(TEST_BUILD) --test system --test simulation -- --list && $(MAKE) --silent simulation TESTS=sim:: OPTIONS=--list; } | \
		sed -n 's/: test$$//p' | sort -u >$(TARGET)/gate/tests
	node tests/tiers/main.mjs choose $(TARGET)/gate

budgets:
	node --test tests/tiers/tiers.test.mjs
	node tests/tiers/main.mjs check

times: ## record the tests that passed in the last `make test` or `make test-all`, with their seconds
	node tests/tiers/main.mjs record $(TARGET)/gate

check: ## before each commit: format, lints, unit tests, documents, released lists, rendered manifests
	tests/needs test
	tests/gate check

test: ## the checks that a change must pass; installs missing packages, NO_INSTALL=1 only lists them
	tests/needs test
	tests/gate test

test-all: ## all tests, also of each version, client, store and guide; before a release
	tests/needs test-all
	tests/gate test-all

retest: ## repeat what failed in the last `make check`, `make test` or `make test-all`
	tests/gate retest

stress: REPEAT = 10
stress: ## run the system tests that TESTS names ten times, beside a busy core
	$(if $(TESTS),,$(error name the tests, as in 'make stress TESTS=real::failover'))
	$(MAKE) build
	tests/stress $(REPEAT) $(MAKE) --no-print-directory system

fmt: ## format the sources
	$(CARGO) fmt --all

fmt-check: ## check the format of the sources
	$(CARGO) fmt --all -- --check

lint: ## clippy for all features; warnings are errors
	$(CARGO) clippy $(PACKAGES) --all-targets -- -D warnings

lint-features: ## clippy for the features of a release, and for the library without IO
	$(CARGO) clippy --lib --bins -- -D warnings
	$(CARGO) clippy --lib --no-default-features --features sim -- -D warnings

lint-scripts: ## eslint and shellcheck
	tests/lint/run

doc: ## API documentation, warnings are errors
	RUSTDOCFLAGS="-D warnings -A rustdoc::private-intra-doc-links" \
		$(CARGO) doc --lib $(PACKAGES) --exclude vedette-test-support --no-deps --document-private-items

deny: ## licences, sources and banned crates of all dependencies
	command -v cargo-deny >/dev/null || PATH=$$(tests/external/get cargo-deny)/bin:$$PATH; \
	$(CARGO) deny --log-level error check bans licenses sources; \
	$(CARGO) deny --log-level error --manifest-path tests/fuzz/Cargo.toml check bans licenses sources

advisories: ## known vulnerabilities of the dependencies; needs the internet, part of each release
	command -v cargo-deny >/dev/null || PATH=$$(tests/external/get cargo-deny)/bin:$$PATH; \
	$(CARGO) deny --log-level error check advisories

# Only the system tests and the simulations have tiers.
daemon: export VEDETTE_TEST_CHOSEN :=

unit: ## unit tests; CRATE=engine builds only those of one folder of src/
	$(TEST) --lib -- $(TESTS) --skip sim:: $(OPTIONS)

documents: ## test the documents, the manifests, the rules for the sources, and what the releases offered and stored
	$(TEST) --test daemon -- $(or $(TESTS),$(DOCUMENTS)) --test-threads $(TEST_THREADS) $(OPTIONS)

daemon: ## test one daemon (server, process, file, demo), and the fuzz corpus
	$(TEST) --test daemon -- $(or $(TESTS),$(addprefix --skip=,$(DOCUMENTS))) --test-threads $(TEST_THREADS) $(OPTIONS)

record: ## at a release: add what it offers to tests/released
	RUSTDOC="$(CURDIR)/tests/released/rustdoc" RUSTDOCFLAGS="-A warnings -Z unstable-options --output-format json --document-hidden-items" \
		$(CARGO) doc --lib $(PACKAGES) --exclude vedette-test-support --no-deps
	node tests/released/record-rust.mjs "$(TARGET)"/doc/vedette*.json >"$(TARGET)/doc/items.rs"
	mv "$(TARGET)/doc/items.rs" tests/released/offered/rust/$$(git rev-parse --short=7 HEAD).rs
	VEDETTE_RECORD=1 $(MAKE) documents TESTS=released::
	VEDETTE_RECORD=1 $(MAKE) system TESTS="operator::shards::a_cluster_in_memory forward::switchovers::connections_that"

# `make unit` runs the other tests of the library.
SIMULATE = $(CARGO) $(call RUNNER,tests/harness) $(TEST_BUILD)
simulation: ## simulate several daemons with faults, check that it detects deliberate mistakes, check models
	$(SIMULATE) --lib -- $(or $(TESTS),sim::) --show-output $(OPTIONS) || status=1; \
	$(SIMULATE) --test simulation -- $(TESTS) --show-output $(OPTIONS) && exit $${status:-0}

system: ## test with real servers, with a Kubernetes API server, and with client libraries
ifeq ($(TESTS),)
	$(MAKE) --jobs 2 --output-sync system-servers system-kubernetes
else
	$(call TEST,--root) --test system -- $(TESTS) --test-threads $(TEST_THREADS) $(OPTIONS)
endif

system-servers:
	$(call TEST,--root) --test system -- $(addprefix --skip=,$(KUBERNETES_TESTS)) --test-threads $(TEST_THREADS) $(OPTIONS)

system-kubernetes:
	$(call TEST,--root) --test system -- $(KUBERNETES_TESTS) --test-threads $(KUBERNETES_THREADS) $(OPTIONS)

packaging: ## test the Debian package and the release workflow; needs root, part of `make test-all` and `make dist`
	tests/needs dist
	$(TEST) --test packaging -- $(TESTS) $(OPTIONS)

conformance: build ## run Redis's own Sentinel tests, without and with TLS; REPEAT=5 repeats them
	REPEAT=$(REPEAT) tests/conformance

conformance-plain conformance-tls:
	MODES=$(subst conformance-,,$@) tests/conformance

conformance-forward: build ## run Redis's own tests of commands through a forwarder; UNITS=all adds the slow ones
	tests/conformance-forward $(UNITS)

fuzz: ## fuzz the parsers of requests, replies, INFO, hellos, configurations, nodes.conf, segments, the forwarder and imported files, FUZZ_SECONDS for each
	FUZZ_SECONDS=$(FUZZ_SECONDS) tests/fuzz/run $(FUZZ_TARGETS)

soak: ## run the tests many times over, about eight hours: docs/internals/simulation.md; PARTS="fleets" runs one part
	tests/soak $(PARTS)

bench: ## check that a slow disk and many subscribers delay no PING and no query
	$(CARGO) $(call RUN,--root) bench --bench figure

bench-table: ## compare vedette with redis-sentinel and valkey-sentinel; ROWS=kill,idle measures only these; VEDETTE_BENCH_PROGRAM=path measures that program
	$(addprefix VEDETTE_TEST_SENTINEL=,$(abspath $(VEDETTE_BENCH_PROGRAM))) \
		$(CARGO) $(call RUN,--root) $(if $(VEDETTE_BENCH_PROGRAM),$(TEST_BUILD),bench) --bench table -- $(if $(ROWS),--rows $(ROWS))

bench-backup: ## compare backup and restore with redis-cli, zstd, age and rclone; VEDETTE_BENCH_PROGRAM=path measures that program
	tests/needs bench-backup
	$(CARGO) $(RUN) $(if $(VEDETTE_BENCH_PROGRAM),$(TEST_BUILD),bench) --bench backup

bench-restore: ## measure a restore into a running group, and the copy by commands; VEDETTE_BENCH_PROGRAM=path measures that program
	$(CARGO) $(RUN) $(if $(VEDETTE_BENCH_PROGRAM),$(TEST_BUILD),bench) --bench restore

bench-continuous: ## measure continuous backup: failovers, cost, replay, lost writes; OPTIONS=--help; VEDETTE_BENCH_PROGRAM=path measures that program
	tests/needs bench-backup
	$(CARGO) $(RUN) $(if $(VEDETTE_BENCH_PROGRAM),$(TEST_BUILD),bench) --bench continuous -- $(OPTIONS)

bench-forward: ## compare `vedette forward` with HAProxy; ROWS=cpu,memory measures only these; OPTIONS=--help; VEDETTE_BENCH_PROGRAM=path measures that program
	tests/needs system
	$(MEMORY) $(CARGO) $(RUN) $(if $(VEDETTE_BENCH_PROGRAM),$(TEST_BUILD),bench) --bench forward -- $(if $(ROWS),--rows $(ROWS)) $(OPTIONS)

bench-partitions: ## count the writes that partitions lose, also in strict mode; OPTIONS=--help; VEDETTE_BENCH_PROGRAM=path measures that program
	tests/needs bench-partitions
	$(MEMORY) $(CARGO) $(call RUN,--root) $(if $(VEDETTE_BENCH_PROGRAM),$(TEST_BUILD),bench) --bench partitions -- $(OPTIONS)

bench-console: ## measure the page with 1,000 groups, and what it costs the daemon
	$(MEMORY) $(CARGO) $(call RUN,--root) bench --bench console

static-build: ## build a static program; takes minutes
	VEDETTE_COMMIT="$(VEDETTE_COMMIT)" RUSTFLAGS="$(STATIC_FLAGS)" $(CARGO) build --locked --profile $(PROFILE) --bin vedette --target $(HOST)

static: static-build ## also test it without shared libraries; needs root
	tests/static $(STATIC)

dynamic-build: ## build the dynamically linked program of `make install` and the Debian package; takes minutes
	VEDETTE_COMMIT="$(VEDETTE_COMMIT)" RUSTFLAGS="$(RELEASE_FLAGS)" $(CARGO) build --locked --profile $(PROFILE) --bin vedette

bench-static: static-build ## compare the CPU time per query of the static and the dynamic program
	$(CARGO) $(RUN) bench --bench static -- $(STATIC)

dist: ## build and test the files of a release in target/dist: archive, package, image, chart, alerts, SBOM, checksums
	tests/needs dist
	$(MAKE) static PROFILE=$(PROFILE)
	$(MAKE) dynamic-build PROFILE=$(PROFILE)
	rm -rf $(TARGET)/dist
	DYNAMIC=$(DYNAMIC) deploy/dist $(STATIC) $(TARGET)/dist
	DYNAMIC=$(DYNAMIC) tests/dist $(STATIC) $(TARGET)/dist
	VEDETTE_TEST_PACKAGE=$$(realpath $(TARGET)/dist/vedette_*.deb) $(MAKE) packaging

bench-kubernetes: ## compare a fleet on Kubernetes with redis-sentinel; ROWS=kill,rest measures only these; needs root
	$(CARGO) $(call RUN,--root) bench --bench kubernetes -- $(if $(ROWS),--rows $(ROWS))

# Without a terminal there is no Ctrl-C to stop the demo, so it runs once and exits.
demo: ## show a failover of a real group in the terminal; installs a server if there is none
	tests/needs demo
	$(CARGO) run --locked --profile demo --bin vedette -- demo $$([ -t 0 ] || echo --once)

install: dynamic-build ## install binary, man page and completions; LINKS="redis-sentinel valkey-sentinel" adds these names
	deploy/tree $(DYNAMIC) "$(DESTDIR)$(PREFIX)" "$(PREFIX)"
	for name in $(LINKS); do ln -sf vedette "$(DESTDIR)$(PREFIX)/bin/$$name"; done

clean: ## remove everything that was built
	$(CARGO) clean
