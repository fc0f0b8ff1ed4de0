# Each target installs what it needs, or names what is missing. `make help` lists the targets.
# Cargo.toml describes the profiles. PROFILE overrides the choice.
run run-build: PROFILE ?= quick
images deb release bench-alerts bench-equal-sites bench-office bench-uploads: PROFILE ?= release
PROFILE ?= ci
CARGO   ?= cargo
SEEDS   ?= 1000
FROM    ?= 0
SECONDS ?= 60
KILLS   ?= 60
MINUTES ?= 5
TREES   ?= 300
SEQUENCES ?= 500
BACKLOG ?= 100000
MESSAGES ?= 100000
# The last release.
RELEASE := 1f3afb71
IP_FAMILY ?= ipv4
FLAGS    = --profile $(PROFILE) --locked
TARGET  := $(or $(CARGO_TARGET_DIR),target)
OUT      = $(TARGET)/$(if $(filter dev,$(PROFILE)),debug,$(PROFILE))
# No test needs warren-bench, which is slow to compile.
PROGRAMS := muc-node warren-operator kubectl-warren warren-talk warren-demo warren-sim
# Tests and demos select the whole workspace: a subset would rebuild dependencies with different features.
BUILD    = $(CARGO) build $(FLAGS) --workspace $(addprefix --bin ,$(PROGRAMS))
TEST     = $(CARGO) test $(FLAGS) --workspace
export RUSTC_WRAPPER ?= $(CURDIR)/tests/scripts/rustc-wrapper
# Images and packages select only these, because a workspace build also enables the simulator's fault injection.
SHIPPED := -p warren-muc-node -p warren-operator -p warren-talk
NODE_PACKAGES := containerd runc containernetworking-plugins nftables iptables conntrack kmod openssl
WITH_TOOLS := tools=$$(./tests/scripts/tools) && PATH="$$tools:$$(./tests/cluster/programs --where):$$PATH" && export PATH &&

.PHONY: manual release test-offline test-arm64 sim-narrow release-build run-build sim-build fuzz-build bench-build sites-bench-build test-run
.PHONY: help run run-kind web-client demo cluster-demo test test-build test-web-client test-browsers test-system test-nightly test-upgrade cluster-test cluster-kind soak keycloak openfire images deb lint bench bench-alerts bench-equal-sites bench-fleet bench-link bench-office bench-operator bench-previous bench-recovery bench-uploads sim fuzz deps browser cluster-tools

# A target's comment starts with its group. `make help` prints the groups in this order, and any other one last.
HELP_GROUPS := Everyday Demos Packages Tests Kubernetes Compatibility Simulation Benchmarks Prerequisites

help:            ## Everyday: List the targets
	@{ printf '%s\n' $(HELP_GROUPS); sed -nE 's/^([a-z0-9-]+):[^#]*## ([A-Za-z]+): /\2\t\1\t/p' $(MAKEFILE_LIST); } | \
	  awk -F '\t' '!($$1 in text) { order[++count] = $$1; text[$$1] = "" } NF > 1 { text[$$1] = text[$$1] sprintf("  %-18s %s\n", $$2, $$3) } \
	    END { for (n = 1; n <= count; n++) printf "%s%s:\n%s", (n > 1 ? "\n" : ""), order[n], text[order[n]] }'

# `exec` passes Ctrl-C to the node, and lets make wait for its clean exit.
run: run-build   ## Everyday: Run two federated sites with a web client on this machine, until Ctrl-C (HTTP_PORT=5280, XMPP_PORT=5222)
	@exec $(OUT)/muc-node dev --two-sites $(if $(HTTP_PORT),--http-port $(HTTP_PORT)) $(if $(XMPP_PORT),--xmpp-port $(XMPP_PORT))

run-build: web-client
	@command -v $(CARGO) >/dev/null || { echo "error: cargo is missing: install Rust from https://rustup.rs" >&2; exit 1; }
	$(CARGO) build $(FLAGS) -p warren-muc-node --no-default-features

run-kind:        ## Everyday: Run the operator and two federated sites in a kind cluster, and forward their web clients until Ctrl-C
	@./examples/kubernetes/check-tools $(firstword $(CARGO))
	$(MAKE) images PROFILE=$(PROFILE) PREFIX=localhost
	@exec ./examples/kubernetes/run-kind $(TARGET)

web-client:      ## Packages: Build the web client into target/web-client, where a built muc-node finds it (needs Node.js 26)
	@./packages/web-client $(TARGET)/web-client

deps:            ## Prerequisites: Install the servers and clients that system tests use, from the distribution
	@./tests/install-servers curl libfaketime pgbouncer postgresql prometheus prometheus-alertmanager iproute2 python3-slixmpp python3-aioxmpp go-sendxmpp

browser:         ## Prerequisites: Install Chromium, Converse.js and an OpenID provider for system tests (CHROMIUM=PATH uses another browser)
	@./tests/install-servers $(if $(CHROMIUM),,chromium chromium-headless-shell) libnss3-tools
	@./tests/browser/install
	@./tests/browser/install muc-node/web-client
	@./packages/web-client $(TARGET)/web-client

cluster-tools:   ## Prerequisites: Install Kubernetes, etcd, CoreDNS and Helm into ~/.cache/warren (needs micromamba)
	@./tests/cluster/programs

demo:            ## Demos: Run two sites on Prosody and ejabberd through an outage and a crash (STAY=1 keeps them running)
	@./tests/install-servers
	$(BUILD)
	@$(OUT)/warren-demo $(if $(STAY),--stay)

cluster-demo: cluster-tools ## Demos: Page a team from three clusters, lose one and rebuild it (STAY=1 keeps them running)
	$(BUILD)
	@$(OUT)/warren-demo --cluster $(if $(STAY),--stay)

test-build:
	$(TEST) --tests --no-run
	$(BUILD)

test: test-build ## Everyday: Run the tests that need only Rust, make and a C compiler
	@./tests/scripts/default-suite $(TEST)

test-run: test-build ## Tests: Test the program that make run builds, which has fewer features than the tested one
	$(MAKE) run-build PROFILE=quick
	WARREN_TEST_BINARY=$(abspath $(TARGET))/quick/muc-node $(TEST) --test node -- web::dev:: commands::init:: --skip system::

test-web-client: ## Tests: Run the web client's unit tests (needs Node.js 26)
	@./tests/browser/install muc-node/web-client
	cd muc-node/web-client && npm test

# Ubuntu has no firefox-esr, so an installed Firefox comes first.
test-browsers: export FIREFOX ?= $(shell command -v firefox-esr || command -v firefox)
test-browsers:   ## Tests: Run a short story of the web client in Firefox and WebKit (as root; FIREFOX=PATH selects the program)
	@./tests/install-servers $(if $(FIREFOX),,firefox-esr) webkit2gtk-driver xvfb xauth
	@./tests/browser/install
	@./packages/web-client $(TARGET)/web-client
	$(BUILD)
	xvfb-run -a node tests/browser/other-browsers.mjs $(OUT)/muc-node $(TARGET)/web-client $(TARGET)/tmp

# The API server, kubectl and Helm run only briefly, and would spend much of that time on garbage collection.
test-system: export GOGC ?= 400
test-system: deps browser cluster-tools $(if $(ONLY)$(NIGHTLY),,test-web-client) ## Tests: Run the tests that need real servers, a browser or Kubernetes (as root; ONLY=part-of-a-name, ALL=1 adds the nightly ones, NIGHTLY=1 or a nextest filter runs only those)
	$(BUILD)
	$(WITH_TOOLS) $(CARGO) nextest run --cargo-profile $(PROFILE) --locked --workspace --tests -E 'test(system::)$(if $(NIGHTLY), & ($(if $(filter 1,$(NIGHTLY)),all(),$(NIGHTLY))) - default())' \
	  $(if $(ALL)$(NIGHTLY)$(ONLY),--ignore-default-filter) $(ONLY)

test-nightly:    ## Tests: Run the stages of the nightly workflow at a reduced size (as root; ONLY="sim soak", FULL_SIZE=1)
	@./tests/scripts/nightly $(ONLY)

test-offline: deps cluster-tools ## Tests: Follow docs/offline.md without a route out, on machines and on pods, with an upgrade from the last release (as root)
	@./tests/install-servers $(NODE_PACKAGES) docker-registry skopeo zstd
	$(BUILD)
	before=$$(./tests/scripts/build-release $(RELEASE) --all) && ./tests/scripts/offline-releases $(OUT) "$$before" $(abspath $(TARGET))/offline
	WARREN_RELEASES=$(abspath $(TARGET))/offline $(TEST) --test node --test cluster -- --ignored --nocapture offline::

test-arm64: deps ## Tests: Build a release for arm64, and pair it under qemu-user with this machine's build (as root, on x86-64)
	@./tests/install-servers gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user
	rustup target add aarch64-unknown-linux-gnu
	$(BUILD)
	$(MAKE) release ARCH=arm64 PROFILE=$(or $(ARM64_PROFILE),quick) DIST=$(TARGET)/arm64
	WARREN_RELEASES=$(abspath $(TARGET))/arm64 $(TEST) --test node -- --ignored --nocapture arm64::

release-build:
	@[ -n "$$WARREN_PREVIOUS_BINARY" ] || ./tests/scripts/build-release $(RELEASE)

test-upgrade: deps ## Compatibility: Run the last release beside this build, as a node and as a peer, and upgrade it; builds it unless WARREN_PREVIOUS_BINARY is set
	$(BUILD)
	previous=$${WARREN_PREVIOUS_BINARY:-$$(./tests/scripts/build-release $(RELEASE))} && WARREN_PREVIOUS_BINARY=$$previous \
	  $(TEST) --test node -- --ignored releases::

# tests/cluster/README.md describes the capabilities.
KIND_CAPABILITIES := crd,rbac,lease,gc,pods
NODE_CAPABILITIES := $(KIND_CAPABILITIES),audit,machines$(BEFORE:%=,before)$(CLOUDNATIVEPG:%=,cloudnativepg)

cluster-test: deps browser cluster-tools ## Kubernetes: Install the charts on a local Kubernetes with pods (as root; STORY=part-of-a-name, BEFORE=DIR, CLOUDNATIVEPG=DIR, IP_FAMILY=ipv6, LIKE_KIND=1)
	@./tests/install-servers $(NODE_PACKAGES)
	$(BUILD)
	IP_FAMILY=$(IP_FAMILY) WARREN_BEFORE=$(BEFORE) WARREN_CLOUDNATIVEPG=$(CLOUDNATIVEPG) \
	  ./tests/cluster/pod-tests $(if $(LIKE_KIND),$(KIND_CAPABILITIES),$(NODE_CAPABILITIES)) \
	  $(TEST) --test cluster -- $(STORY)

cluster-kind: deps browser cluster-tools ## Kubernetes: Run the same tests on kind (needs Docker, not root)
	$(BUILD)
	./tests/cluster/kind $(OUT) $(KIND_CAPABILITIES) $(TEST) --test cluster -- $(STORY)

soak: deps test-build ## Tests: Run the long tests at full size (TREES, SEQUENCES, KILLS, MINUTES, BACKLOG, MESSAGES and ROOMS reduce it)
	SEEDS=$(TREES) $(TEST) --test sites federation::
	SEEDS=$(SEQUENCES) $(TEST) --test node access::sequences::
	PROPTEST_CASES=1000 $(TEST) --test mesh lease::
	KILLS=$(KILLS) $(TEST) --test faults -- --nocapture failover::
	MINUTES=$(MINUTES) $(TEST) --test faults -- --nocapture three_sites::
	BACKLOG=$(BACKLOG) $(TEST) --test faults -- --nocapture --test-threads=1 backlog::
	MESSAGES=$(MESSAGES) $(TEST) --test store -- --include-ignored --nocapture a_store_stops_growing a_million
	ALL_STORIES=1 $(TEST) --test sites -- --nocapture dialback
	FULL_SIZE=1 $(TEST) --test node -- --nocapture hostile::
	ROOMS=$(or $(ROOMS),100000) $(TEST) --test node -- --nocapture unused_declared_rooms

keycloak:        ## Compatibility: Test the company login against a real Keycloak, which is installed into ~/.cache/warren (needs Maven and curl)
	$(BUILD)
	home=$$(./tests/scripts/install-keycloak) && KEYCLOAK_HOME=$$home $(TEST) --test node -- --ignored keycloak::

openfire: deps   ## Compatibility: Test federation with an unpacked Openfire release (OPENFIRE_HOME=DIR)
	$(BUILD)
	$(TEST) --test faults -- --ignored --nocapture --test-threads=1 openfire::

images:          ## Packages: Build OCI archives in target/images, without a daemon (PREFIX=REGISTRY/PATH)
	$(CARGO) build $(FLAGS) $(SHIPPED)
	@./images/build $(OUT) $(TARGET)/images $(PREFIX)

deb:             ## Packages: Build a Debian package of muc-node in target/packages
	$(CARGO) build $(FLAGS) $(SHIPPED)
	@./packages/deb $(OUT) $(TARGET)/packages

manual:          ## Packages: Build the manual as a site in target/manual
	@./packages/manual $(TARGET)/manual
	@echo $(abspath $(TARGET))/manual/index.html

# The kernel's name for ARCH, if that is not this machine's architecture.
ARCH  :=
DIST  := $(TARGET)/dist
CROSS  = $(filter-out $(shell uname -m),$(patsubst arm64,aarch64,$(patsubst amd64,x86_64,$(ARCH))))
TRIPLE = $(CROSS:%=%-unknown-linux-gnu)

release: export WARREN_SYSROOT = $(TRIPLE:%=$(abspath $(TARGET))/%/sysroot)
release:         ## Packages: Build the package, archive, images, charts, SBOM and checksums in target/dist (ARCH=arm64, KEY=cosign.key, PREFIX=REGISTRY/PATH, EXTRA_IMAGES)
	$(if $(filter-out amd64 arm64,$(ARCH)),$(error ARCH must be amd64 or arm64))
	@[ -z "$(KEY)" ] || [ -n "$(findstring ://,$(KEY))" ] || [ -r "$(KEY)" ] || { echo "error: cannot read $(KEY): create it with cosign generate-key-pair" >&2; exit 1; }
	@[ -z "$(EXTRA_IMAGES)" ] || command -v skopeo >/dev/null || { echo "error: EXTRA_IMAGES needs skopeo: sudo apt install skopeo" >&2; exit 1; }
	@[ -z "$(CROSS)" ] || { command -v $(CROSS)-linux-gnu-gcc && command -v qemu-$(CROSS); } >/dev/null || { echo "error: building for $(ARCH) needs:" \
	  "sudo apt install crossbuild-essential-$(ARCH) qemu-user && rustup target add $(TRIPLE)" >&2; exit 1; }
	@./tests/scripts/tools release >/dev/null
	$(if $(CROSS),./packages/sysroot $(ARCH) $(WARREN_SYSROOT))
	$(CARGO) build $(FLAGS) $(SHIPPED) $(if $(CROSS),--target $(TRIPLE) --config 'target.$(TRIPLE).linker="$(CROSS)-linux-gnu-gcc"')
	@./packages/release $(TARGET)/$(TRIPLE:%=%/)$(notdir $(OUT)) $(DIST)

lint: cluster-tools ## Everyday: Check formatting, Rust code, dependencies, scripts, charts and workflows
	$(CARGO) fmt --all --check
	$(CARGO) clippy $(FLAGS) --workspace --all-targets -- -D warnings
	$(WITH_TOOLS) $(CARGO) deny --locked check licenses bans sources
	CARGO="$(CARGO)" ./tests/scripts/lint-shipped $(SHIPPED)
	$(WITH_TOOLS) ./tests/scripts/lint-scripts
	./tests/scripts/lint-javascript
	$(WITH_TOOLS) actionlint && helm lint --strict --quiet charts/*

bench-build:
	$(CARGO) build --release --locked $(SHIPPED) -p warren-bench

sites-bench-build:
	$(if $(filter release,$(PROFILE)),$(MAKE) bench-build,$(BUILD) --bin warren-bench)

bench: deps bench-build ## Benchmarks: Check a release build for performance regressions (ONLY=names of benchmarks; ONLY=scale measures 1 to 12 nodes, and PEOPLE (1000) sizes its scale-churn; ONLY=archive compares MESSAGES messages (10000000) with a tenth)
	@./tests/install-servers ngircd iproute2
ifneq ($(strip $(ONLY)),operator)
	$(if $(filter scale scale-deliveries scale-latency,$(ONLY)),WARREN_PREVIOUS_BINARY=$$(./tests/scripts/build-release $(RELEASE) --optimised) && export WARREN_PREVIOUS_BINARY &&) \
	  ulimit -n "$$(ulimit -Hn)" && $(TARGET)/release/warren-bench $(filter-out operator,$(ONLY))
endif
ifneq ($(filter operator,$(or $(ONLY),operator)),)
	WARREN_PROGRAM_DIR=$(abspath $(TARGET)/release) $(MAKE) bench-operator PROFILE=ci
endif

bench-alerts: sites-bench-build ## Benchmarks: Measure a storm of alerts, the delay of a page, a node's rate and memory, and an outage of ntfy (needs micromamba; ONLY=alerts-storm, alerts-delay, alerts-rate, alerts-memory or alerts-outage)
	ulimit -n "$$(ulimit -Hn)" && $(OUT)/warren-bench $(or $(ONLY),alerts)

bench-equal-sites: sites-bench-build ## Benchmarks: Measure three equal sites: a failover, the return of an empty site with MESSAGES messages (100000), the page for a lost site, its button, and needless failovers and alerts in MINUTES minutes (10) (as root; ONLY=equal-failover, equal-return, equal-silence, equal-button or equal-lossy)
	@./tests/install-servers iproute2
	$(OUT)/warren-bench $(or $(ONLY),equal-sites)

bench-fleet: sites-bench-build ## Benchmarks: Run a hub and SHIPS paired nodes (100) through outages; measure the hub's cost and one link's bytes
	ulimit -n "$$(ulimit -Hn)" && $(OUT)/warren-bench fleet

bench-office: sites-bench-build ## Benchmarks: Restart a node with PEOPLE web clients (10000), and with a tenth of them; measure their return and their chat
	ulimit -n "$$(ulimit -Hn)" && $(OUT)/warren-bench office

bench-recovery: sites-bench-build ## Benchmarks: Destroy and rebuild the hub of a standby and SHIPS ships (30); measure the failover, the losses and the bytes
	ulimit -n "$$(ulimit -Hn)" && $(OUT)/warren-bench recovery

bench-link: sites-bench-build ## Benchmarks: Measure bytes and delays over shaped links (as root; ONLY=link-urgent, for example, selects one, and ONLY=peers compares with Synapse and ngIRCd)
	@./tests/install-servers iproute2 libfaketime ngircd $(if $(filter peers,$(ONLY)),python3-venv)
	$(if $(filter peers,$(ONLY)),SYNAPSE_PYTHON=$$(./tests/scripts/install-synapse) && export SYNAPSE_PYTHON &&) $(OUT)/warren-bench $(or $(ONLY),link)

bench-previous: sites-bench-build ## Benchmarks: Compare the CPU time and the bytes of a message between sites with the last release; builds it and HEAD without optimisation
	head=$$(./tests/scripts/build-release $$(git rev-parse --short HEAD)) && previous=$$(./tests/scripts/build-release $(RELEASE)) && \
	  WARREN_TEST_BINARY=$$head WARREN_PREVIOUS_BINARY=$$previous $(OUT)/warren-bench previous

bench-uploads: deps sites-bench-build ## Benchmarks: Measure a node's memory and chat's latency during 10 uploads of UPLOAD_MB megabytes (100), on both stores
	$(OUT)/warren-bench uploads

bench-operator: cluster-tools ## Benchmarks: Compare the operator's CPU time for ROOMS rooms (10000) and a tenth of them, without a release build
	$(BUILD)
	$(TEST) --test cluster -- --ignored --nocapture operator::scale::

sim-build:
	$(CARGO) build $(FLAGS) --workspace --bin warren-sim

sim: sim-build   ## Simulation: Run the simulator on SEEDS seeds, starting at FROM (SIM_LINK=auto, slow or hf for the compact link, SIM_DIRECT=1 for direct clients, SIM_TREE=1 for trees, SIM_SWARM=1 to draw the options, SIM_FLAGS for any other)
	$(OUT)/warren-sim --seeds $(SEEDS) --from $(FROM) $(if $(SIM_LINK),--link $(SIM_LINK)) $(if $(SIM_DIRECT),--direct) $(if $(SIM_TREE),--tree) $(if $(SIM_DELIVERY),--delivery --reactions) $(if $(SIM_FILES),--files) $(if $(SIM_SWARM),--swarm) $(SIM_FLAGS)

sim-narrow:      ## Simulation: Run the narrow simulator on SEEDS seeds, starting at FROM
	SEED=$(FROM) SEEDS=$(SEEDS) $(TEST) --test sites narrow::every -- --nocapture

FUZZ_FLAGS = $(if $(filter dev,$(PROFILE)),--dev) --fuzz-dir tests/fuzz -s none
fuzz fuzz-build: export PATH := $(PATH):$(abspath $(TARGET))/cargo-fuzz/bin
fuzz-build:
	@command -v cargo-fuzz >/dev/null || $(CARGO) install cargo-fuzz --version 0.13.2 --locked --root $(TARGET)/cargo-fuzz
	RUSTC_BOOTSTRAP=1 $(CARGO) fuzz build $(FUZZ_FLAGS)

fuzz: fuzz-build ## Simulation: Fuzz the codec, S2S and client streams, compact link and mesh frames for SECONDS each (needs a C++ compiler; installs cargo-fuzz into target)
	for target in codec wire incoming outgoing compact web client account; do \
	  RUSTC_BOOTSTRAP=1 $(CARGO) fuzz run $(FUZZ_FLAGS) $$target -- -max_total_time=$(SECONDS) -rss_limit_mb=1024 -timeout=10 || exit 1; \
	done
