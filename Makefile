# The commands that people use. Whatever is slow to build is kept outside the clone, in $(CACHE).
#
# Cargo compiles a dependency again when another set of its features is asked for, and that depends on the packages that
# are selected. So these commands select targets of the whole workspace (`--bin`, `--test`), never a `--package`.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

CACHE := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/ostler
# All clones on a machine share their builds.
export CARGO_TARGET_DIR ?= $(CACHE)/target
DEBUG := $(CARGO_TARGET_DIR)/debug
# Where `make ssh-env` puts what the system lacks.
export PATH := $(PATH):/usr/sbin:$(CACHE)/ssh-env/bin
RELEASE := $(CARGO_TARGET_DIR)/release
RAY := $(CACHE)/ray-2.60.0
step = @printf '\n==> %s\n' "$(1)"

help: ## Show this list
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 18

demo: ## Watch a real Ray cluster grow and shrink, in about two minutes (KEEP=1 to go on with it)
	$(call step,installing Ray and building ostler (a few minutes the first time))
	tools/ray-env/make.sh 2.60.0 & ray=$$!; cargo build --bin ostler; wait $$ray
	$(call step,the demo)
	$(RAY)/bin/python tools/demo/ray.py $(DEBUG)/ostler

demo-polars: ## Watch a Polars cluster go from 0 to 8, 3 and 0 workers, in half a minute
	$(call step,building ostler (a few minutes the first time))
	cargo build --bin ostler
	$(call step,the demo)
	python3 tools/polars/demo.py $(DEBUG)/ostler

demo-kubernetes: kube-lab ## Watch a real Kubernetes cluster grow and shrink, in about a minute (KEEP=1 to go on with it)
	$(call step,building ostler (a few minutes the first time))
	cargo build --bin ostler --example kubernetes_demo
	$(call step,the demo)
	$(DEBUG)/examples/kubernetes_demo $(DEBUG)/ostler

dist: ## Build a wheel, a tarball and a container image for Linux on x86-64, in dist/
	$(call step,building the packages (about ten minutes the first time))
	CARGO_PROFILE_RELEASE_DEBUG=false tools/dist/package.sh dist --release --zig --compatibility manylinux_2_17

picture: browser-env ## Update the picture in the README
	cargo build --bin ostler
	$(CACHE)/browser-env/bin/python tools/browser/picture.py $(DEBUG)/ostler docs/demo.png

test: lint test-rust test-browser test-ray test-polars test-kubernetes test-kuberay test-providers test-dist ## Run all checks and tests, as CI does

lint: ## Check formatting and lints
	$(call step,format)
	cargo fmt --all --check
	$(call step,lints)
	cargo clippy --workspace --all-targets -- -D warnings

test-rust: ## All tests that need no other system
	$(call step,tests without other systems)
	cargo test --workspace --no-fail-fast --exclude ostler-e2e

# A test is selected too, so that the command is built from the same dependencies as the tests.
test-binary:
	cargo build --bin ostler --test cli

test-ray test-kubernetes test-kuberay test-providers: export OSTLER_BIN := $(DEBUG)/ostler

test-browser: test-binary browser-env ## Test the demo in Chromium, in both languages
	$(call step,the page in Chromium)
	$(CACHE)/browser-env/bin/python tools/browser/test.py $(DEBUG)/ostler

test-ray: test-binary ray-env ssh-env moto-env ## Tests with real Ray clusters
	$(call step,the client of Ray against real Rays)
	cargo test --test ray_client
	$(call step,Ostler in front of real Rays and schedulers)
	cargo test --test e2e --test ssh --test polars_workers

# Each test program has a control plane of its own and mostly waits for it, so two run at a time.
test-kubernetes: test-binary controllers helm ## Tests with a real Kubernetes control plane
	cargo test --no-run $(SCENARIOS) $(PARTS)
	$(MAKE) --jobs 2 --output-sync test-kubernetes-scenarios test-kubernetes-parts

SCENARIOS := --test kubernetes --test kube_lab --test kwok --test deploy
test-kubernetes-scenarios:
	$(call step,Ostler and its chart with a real control plane)
	cargo test $(SCENARIOS)

PARTS := --test kube_client --test machines --test worlds
test-kubernetes-parts:
	$(call step,the client and the providers; 100 random worlds with the real scheduler)
	cargo test $(PARTS)

test-kuberay: test-binary controllers ray-env ## Tests with the real KubeRay operator and real Ray workers
	$(call step,Ostler as the autoscaler of a RayCluster)
	cargo test --test kuberay

test-polars: test-binary polars-env ## Tests of the Polars scaling service: a client in another language, a fuzzer
	$(call step,clients of another language)
	$(CACHE)/polars-env/bin/python tools/polars/test.py $(DEBUG)/ostler

test-providers: test-binary ray-env moto-env ## Tests of providers that need other systems
	$(call step,your own provider in Go)
	cargo test --test custom -- --ignored
	$(call step,Slurm with real Ray workers)
	tools/slurm/install.sh
	cargo test --test slurm
	$(call step,EC2 instances of a stand-in for AWS with real Ray workers)
	cargo test --test aws

test-dist: ## Install the packages of `make dist` (debug build) on an empty system
	$(call step,the wheel and the tarball)
	tools/dist/package.sh $(CARGO_TARGET_DIR)/dist --profile dev --strip=false --compatibility linux \
		$(foreach crate,packing planner sim,--config profile.dev.package.ostler-$(crate).opt-level=0)
	tools/dist/test.sh $(CARGO_TARGET_DIR)/dist

polars-env: ## The Python environment with gRPC tools and an HTTP fuzzer, outside of the clone
	tools/polars/make-env.sh

kube-lab: ## A Kubernetes control plane for the tests, outside of the clone (10 minutes the first time)
	$(call step,Kubernetes)
	tools/kube-lab/build.sh

controllers: kube-lab ## KubeRay, Karpenter and Cluster API for the tests, outside of the clone (5 minutes after `make kube-lab`)
	$(call step,the controllers for the tests)
	tools/controllers/build.sh

helm: ## Helm for the test of the chart, outside of the clone (a minute the first time)
	$(call step,Helm)
	tools/helm/build.sh

browser-env: ## Chromium and what drives it, outside of the clone (half a minute the first time)
	@tools/browser-env/make.sh

ssh-env: ## sshd and rsync, outside of the clone unless they are installed
	tools/ssh-env/make.sh

moto-env: ## A stand-in for AWS, outside of the clone
	tools/moto/make-env.sh

ray-env: ## The Python environments with the real Rays, outside of the clone
	$(call step,Ray environments)
	tools/ray-env/make.sh

fuzz-ray: ray-env ## Compare ray-exact with the real Ray on random inputs (SEEDS=FROM..TO or MINUTES=N)
	$(call step,building the oracle)
	cargo build --release --bin xtask
	$(RAY)/bin/python tools/ray/fuzz.py $(if $(MINUTES),--minutes $(MINUTES),--seeds $(or $(SEEDS),100000..105000))

# The modules of other versions than the newest are beside it.
KUBE := $(or $(VERSION),1.37)
KUBE_FLAGS := $(if $(filter 1.37,$(KUBE)),,-modfile=go-$(KUBE).mod -tags kube$(subst .,,$(KUBE)))
oracle-kube: ## Compare "does this pod fit on that node?" with kube-scheduler's filters (SEED=N, CASES=N, VERSION=1.34|1.36, WEIGH=1)
	$(call step,kube-scheduler's filters (the first build takes some minutes))
	mkdir -p $(CACHE)
	cd tools/kube-oracle && nice go run -trimpath $(KUBE_FLAGS) . --seed $(or $(SEED),$$RANDOM) --cases $(or $(CASES),20000) \
		>$(CACHE)/kube-oracle-$(KUBE).jsonl
	$(call step,the comparison)
	cargo run --quiet --release --package xtask -- oracle kube $(CACHE)/kube-oracle-$(KUBE).jsonl $(if $(WEIGH),--weigh)

bench-ray: ray-env ## Time planning against Ray's own scheduler (QUICK=1 for a subset)
	$(call step,building the benchmark)
	cargo build --release --bin xtask
	$(RAY)/bin/python tools/ray/bench.py $(if $(QUICK),--quick)

bench-kubernetes: ## Plan nodes for thousands of pods, and compare with recorded results of other autoscalers (FILES=DIR for other files)
	$(call step,building the benchmark)
	cargo build --release --bin xtask
	python3 tools/bench-kubernetes/bench.py $(RELEASE)/xtask $(if $(FILES),--files $(FILES))

bench-kubernetes-load: kube-lab ## CPU time of Ostler and of a real control plane, with 1,000 simulated nodes and 10,000 pods (SIZE=NODES:PODS)
	$(call step,building ostler and the benchmark)
	cargo build --release --bin ostler --example kubernetes_load
	$(call step,$(or $(SIZE),1000:10000) simulated nodes and pods)
	$(RELEASE)/examples/kubernetes_load $(RELEASE)/ostler $(or $(SIZE),1000:10000)

bench-kubernetes-idle: ## CPU time and memory of Ostler with 10,000 idle nodes and 100,000 pods (SIZE=NODES:PODS)
	$(call step,building ostler and the benchmark)
	cargo build --release --bin ostler --example kubernetes_idle
	$(call step,$(or $(SIZE),10000:100000) nodes and pods of a scripted API server)
	$(RELEASE)/examples/kubernetes_idle $(RELEASE)/ostler $(or $(SIZE),10000:100000)

bench-kuberay: controllers ray-env ## Compare Ostler with Ray's own autoscaler on the same RayCluster (RUNS=N)
	$(call step,building ostler and the benchmark)
	cargo build --bin ostler --example kuberay_side_by_side
	OSTLER_BIN=$(DEBUG)/ostler $(DEBUG)/examples/kuberay_side_by_side $(or $(RUNS),10)

bench-page: browser-env ## Time the page in Chromium with 5,000 machines, of which 100 change each second
	$(call step,building the benchmark)
	cargo build --release --example crowd
	$(CACHE)/browser-env/bin/python tools/browser/bench.py $(RELEASE)/examples/crowd

bench-latency: ray-env ## Time from a new task to the launch, compared with Ray's own autoscaler
	$(call step,building ostler)
	cargo build --release --bin ostler
	$(RAY)/bin/python tools/ray/latency.py $(RELEASE)/ostler

bench-aws: ray-env ssh-env moto-env ## Time launching and listing many machines on a simulated AWS, also with Ray's node provider (MACHINES=N)
	MACHINES=$(or $(MACHINES),1000) cargo test --test aws --test ssh -- --nocapture --test-threads 1 from_aws many_machines

bench-queries: moto-env ## Ten minutes of Polars queries each on workers from Slurm and from AWS (MINUTES=N)
	tools/slurm/install.sh
	cargo build --bin ostler
	MINUTES=$(or $(MINUTES),10) OSTLER_BIN=$(DEBUG)/ostler cargo test --test slurm --test aws -- --nocapture no_query_fails

bench-idle: ## CPU time and memory of Ostler with 100 idle nodes (two minutes)
	$(call step,building ostler and the benchmark)
	cargo build --release --bin ostler --example idle_cost
	$(call step,100 nodes in a scripted GCS)
	OSTLER_BIN=$(RELEASE)/ostler $(RELEASE)/examples/idle_cost

docs: ## Update the generated pages in docs/reference
	UPDATE_DOCS=1 cargo test --workspace --exclude ostler-e2e -- reference stale docs

.PHONY: help bench-page picture browser-env test-browser demo demo-polars demo-kubernetes dist test lint test-rust test-binary test-ray test-polars test-kubernetes test-kuberay test-providers test-dist polars-env kube-lab controllers helm ray-env ssh-env moto-env \
	test-kubernetes-scenarios test-kubernetes-parts fuzz-ray oracle-kube bench-ray bench-kuberay bench-latency bench-aws bench-queries bench-idle bench-kubernetes bench-kubernetes-load bench-kubernetes-idle docs
