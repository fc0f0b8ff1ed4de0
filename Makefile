# Few and honest: each target installs what it needs from Debian/Ubuntu packages, or names it.
# PROFILE=dev at the desk (fast to build), ci where speed counts.
PROFILE ?= ci
CARGO   ?= cargo
SEEDS   ?= 1000
SECONDS ?= 60
KILLS   ?= 60
MINUTES ?= 5
FLAGS   := --profile $(PROFILE) --locked
OUT     := $(or $(CARGO_TARGET_DIR),target)/$(if $(filter dev,$(PROFILE)),debug,$(PROFILE))
# All programs at once: a selection of packages would build their dependencies again with other features.
BUILD   := $(CARGO) build $(FLAGS) --workspace --bins

.PHONY: help demo cluster-demo test cluster-test cluster-kind soak openfire images deb lint bench sim fuzz deps browser cluster-tools

help:            ## What there is
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:[^#]*##/\t/' | expand -t 14

deps:            ## Real servers for tests, from the distribution
	@./tests/install-servers postgresql iproute2 python3-slixmpp

browser:         ## Converse.js in Chromium for tests
	@./tests/install-servers chromium $(if $(shell command -v npm),,npm)
	@./tests/browser/install

cluster-tools:   ## Kubernetes, etcd, CoreDNS and helm for tests: fetched once by micromamba, kept in ~/.cache/warren
	@./tests/cluster/programs

demo:            ## Two sites, real Prosody and ejabberd, a cut, a kill: watch it (STAY=1: stay up and join)
	@./tests/install-servers
	$(BUILD)
	@$(OUT)/warren-demo $(if $(STAY),--stay)

cluster-demo: cluster-tools ## From kubectl apply to a room that outlives its pod: API server, operator, three nodes, kills
	@./tests/install-servers postgresql
	$(BUILD)
	@$(OUT)/warren-demo --cluster

test: deps browser cluster-tools ## All tests but those with pods, and soak
	$(BUILD)
	@CARGO="$(CARGO)" ./tests/run $(FLAGS)

cluster-test: deps cluster-tools ## The charts on a Kubernetes with pods: helm install, three commands, people talk (as root; STORY=part-of-a-name: only these)
	@./tests/install-servers containerd runc containernetworking-plugins nftables iptables conntrack kmod openssl
	$(BUILD)
	WARREN_BEFORE=$(BEFORE) $(CARGO) test $(FLAGS) --workspace --test pods -- --ignored --nocapture $(STORY)

cluster-kind: deps cluster-tools images ## The same stories on kind, which needs Docker and no root
	@./images/build $(OUT) $(dir $(OUT))images/next localhost/next
	@./tests/cluster/images $(dir $(OUT))images
	./tests/cluster/kind $(dir $(OUT))images $(CARGO) test $(FLAGS) --workspace --test pods -- --ignored --nocapture $(STORY)

soak: deps       ## What takes long: KILLS kills of each kind, MINUTES of three sites with bad links, 2,000,000 messages with retention, an archive of 1,000,000, all stories by dialback, 100,000 rooms
	$(BUILD)
	KILLS=$(KILLS) $(CARGO) test $(FLAGS) --workspace --test failover -- --nocapture
	MINUTES=$(MINUTES) $(CARGO) test $(FLAGS) --workspace --test three_sites -- --nocapture
	MESSAGES=100000 $(CARGO) test $(FLAGS) --workspace --test store -- --include-ignored --nocapture a_store_stops_growing a_million
	ALL_STORIES=1 $(CARGO) test $(FLAGS) --workspace --test stories_s2s -- --nocapture dialback
	ROOMS=100000 $(CARGO) test $(FLAGS) --workspace --test node -- --nocapture a_declared_room

openfire: deps   ## Federation with a real Openfire, a release that you have unpacked: OPENFIRE_HOME=DIR
	$(BUILD)
	$(CARGO) test $(FLAGS) --workspace --test openfire -- --ignored --nocapture --test-threads=1

images:          ## OCI archives of our programs, made without a daemon, in target/images; PREFIX=REGISTRY/…
	$(BUILD)
	@./images/build $(OUT) $(dir $(OUT))images $(PREFIX)

deb:             ## A Debian package of muc-node with its systemd unit, in target/packages
	$(BUILD)
	@./packages/deb $(OUT) $(dir $(OUT))packages

lint: cluster-tools ## rustfmt, clippy, licences, bans, duplicate crates; the charts, and the workflows of GitHub
	$(CARGO) fmt --all --check
	$(CARGO) clippy $(FLAGS) --workspace --all-targets -- -D warnings
	$(CARGO) run --quiet $(FLAGS) -p warren-deps
	PATH="$$(./tests/cluster/programs --where):$$PATH" sh -c 'actionlint && helm lint --strict --quiet charts/*'

bench:           ## Bounds on speed, as ratios within one run
	$(BUILD)
	$(OUT)/warren-bench

sim:             ## The simulator over SEEDS seeds
	$(BUILD)
	$(OUT)/warren-sim --seeds $(SEEDS)

fuzz:            ## The codec, streams of other servers and frames between nodes, under cargo-fuzz for SECONDS each (needs cargo-fuzz and a C++ compiler)
	@command -v cargo-fuzz >/dev/null || { echo "error: cargo-fuzz is missing: cargo install cargo-fuzz --locked" >&2; exit 1; }
	for target in codec wire incoming outgoing; do \
	  RUSTC_BOOTSTRAP=1 $(CARGO) fuzz run --fuzz-dir tests/fuzz $$target -s none -- -max_total_time=$(SECONDS) -rss_limit_mb=1024 -timeout=10 || exit 1; \
	done
