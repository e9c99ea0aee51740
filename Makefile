# SPDX-License-Identifier: Apache-2.0
# `make help` lists the commands. docs/testing.md describes the tests.
SHELL := /bin/bash
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

export HOLDFAST_LAB ?= holdfast
export HOLDFAST_LAB_DIR ?= $(CURDIR)/.lab
export HOLDFAST_SUITE ?= trixie
export HOLDFAST_VALKEY_MODE ?= $(VALKEY_MODE)
export HOLDFAST_HOSTS ?= $(HOSTS)
export ANSIBLE_CONFIG := $(CURDIR)/ansible.cfg
export PATH := $(CURDIR)/.venv/bin:$(PATH)
# Tests start thousands of processes, and without bytecode each one would compile the collection again.
unexport PYTHONDONTWRITEBYTECODE
# docs/testing.md describes what this changes. The full suite and the benchmarks run with the defaults.
lint unit coverage test e2e: export HOLDFAST_LAB_LIGHT ?= 1

ANSIBLE_PLAYBOOK = ansible-playbook --inventory inventories/lab
SHELL_FILES = $(shell grep --files-with-matches --extended-regexp '^\#!/bin/(ba)?sh|^\#!/usr/bin/env bash|^\# shellcheck shell' \
	$$(git ls-files --cached --others --exclude-standard tools .ci inventories))
# Tests of servers spend much of their time waiting, so three workers keep two cores busy.
WORKERS ?= 3
PYTEST = python -m pytest --durations=10 $(if $(SEED),--random-order-seed=$(SEED))
# A test that hangs fails after 15 minutes, with a stack trace.
PARALLEL = --numprocesses=$(WORKERS) --dist=loadfile -o faulthandler_timeout=900 -o faulthandler_exit_on_timeout=true
# With MINUTES, `make e2e` leaves out the tests that do not fit. $(call DEADLINE,N) allows N seconds for each of those minutes.
STARTED := $(shell date +%s)
DEADLINE = $(if $(MINUTES),--deadline=$$(($(STARTED) + $(MINUTES) * $(1))) --base=$(BASE))
COVERAGE = -p support.unit_coverage
TEST_PACKAGES = . tools/lib.sh && install_packages zstd=zstd age=age rclone=rclone shellcheck=shellcheck ssh=openssh-client
MKDOCS = PYTHONPATH=.link NO_MKDOCS_2_WARNING=1 mkdocs
BENCHMARKS = $(basename $(notdir $(shell grep --files-with-matches '^if __name__' tests/bench/*.py)))

.PHONY: help bootstrap lock lab lab-hosts lab-connection site status lab-down docs lint .lint-code .lint-ansible unit coverage test .test-untraced e2e e2e-full record faults bench clean

help: ## List the commands
	@grep --extended-regexp '^[a-z0-9-]+:.*##' Makefile | sed --regexp-extended 's/:.*## /\t/' | expand --tabs=16

bootstrap: ## Create .venv and the collection link
	@tools/bootstrap

lock: ## Pin requirements-dev.txt and its dependencies with hashes (requires uv)
	pins=$$(uv pip compile --universal --python-version 3.11 --generate-hashes --no-header --no-annotate requirements-dev.txt) && \
		head=$$(head --lines=2 tools/requirements.lock) && printf '%s\n' "$$head" "$$pins" > tools/requirements.lock

lab: ## Deploy the whole stack on this machine and show its status (HOSTS=1, VALKEY_MODE=replication)
	@tools/lab

lab-hosts: bootstrap ## Start the lab's hosts without deploying anything
	@tools/start-docker
	@$(ANSIBLE_PLAYBOOK) molecule/default/create.yml

lab-connection: bootstrap ## Regenerate .lab/connection.env after the lab's credentials have changed
	@$(ANSIBLE_PLAYBOOK) molecule/default/connection.yml

site: bootstrap ## Run site.yml against the lab
	@$(ANSIBLE_PLAYBOOK) playbooks/site.yml

status: ## Show the status of the lab
	@$(ANSIBLE_PLAYBOOK) playbooks/status.yml

lab-down: bootstrap ## Remove the lab
	@tools/start-docker
	@$(ANSIBLE_PLAYBOOK) molecule/default/destroy.yml

docs: bootstrap ## Build the documentation site and serve it at http://127.0.0.1:8000
	@$(MKDOCS) serve

lint: bootstrap ## Check the code, the prose, the documentation site and the changelog
	@$(TEST_PACKAGES)
	@$(MAKE) --jobs=2 --output-sync .lint-code .lint-ansible

.lint-code:
	ruff check
	ruff format --check
	shellcheck --severity=warning --external-sources --source-path=SCRIPTDIR $(SHELL_FILES)
	mypy
	MYPYPATH=tests mypy molecule/default tests/e2e tests/support
	antsibull-docs lint-collection-docs --plugin-docs --validate-collection-refs=self .
	antsibull-changelog lint
	python tools/prose.py
	$(MKDOCS) build

.lint-ansible:
	python tools/lint_ansible.py --profile production --offline

unit: bootstrap ## Run the unit tests and print their coverage
	$(PYTEST) $(PARALLEL) $(COVERAGE) tests/unit

coverage: bootstrap ## Measure unit test coverage and update docs/coverage.md
	$(PYTEST) $(PARALLEL) $(COVERAGE) --publish-coverage tests/unit

test: bootstrap ## Run lint, the unit, packaging and core module tests, and Molecule
	@$(TEST_PACKAGES)
	tools/stage 'Unit, packaging and core module tests' $(PYTEST) $(PARALLEL) $(COVERAGE) \
		--tier=test -m 'not untraced' tests/packaging tests/module tests/unit
	@tools/stage 'Molecule, lint and untraced tests' \
		tools/run-in-background 'make --jobs=3 --output-sync .test-untraced .lint-code .lint-ansible' tools/molecule

# These tests need only CPU time, so they can use what Molecule leaves while it waits for the hosts.
.test-untraced:
	$(PYTEST) -p no:cacheprovider -m untraced tests/unit

e2e: bootstrap ## Run sanity, the other module tests, and the end-to-end tests of CI (MINUTES=N, BASE=COMMIT, SELECT=MARKERS, SEED=N)
	@$(TEST_PACKAGES)
ifdef SELECT
	$(PYTEST) --verbose --tier=e2e $(call DEADLINE,60) -m '$(SELECT)' tests/e2e tests/module
else
	tools/stage 'Other module tests' $(PYTEST) $(PARALLEL) $(if $(MINUTES),--no-loadscope-reorder) \
		--tier=e2e $(call DEADLINE,15) -m 'not lab and not sanity' tests/e2e tests/module
	tools/stage 'Lab tests and sanity' tools/run-in-background '$(PYTEST) --tier=e2e --base=$(BASE) tests/e2e/test_sanity.py' \
		$(PYTEST) --verbose --exitfirst --tier=e2e $(call DEADLINE,60) -m lab tests/e2e
endif

e2e-full: bootstrap ## Run all other tests, resuming from tests/RESULTS.md; takes hours (SELECT=MARKERS, SINCE=COMMIT)
	@$(TEST_PACKAGES)
	$(PYTEST) --verbose --tier=e2e-full -m '$(SELECT)' --results=tests/RESULTS.md --since='$(SINCE)' tests/e2e tests/module

record: bootstrap ## Record the running lab's host probes for the unit tests
	@PYTHONPATH=.link:tests python -m support.record_probes

faults: bootstrap ## Inject faults into the running lab and verify every acknowledged write (ARGS=--help)
	@PYTHONPATH=.link:tests python -m support.faults.campaign $(ARGS)

bench: bootstrap ## Run one benchmark (BENCH=NAME, ARGS=--help)
	$(if $(filter $(BENCH),$(BENCHMARKS)),,$(error BENCH is '$(BENCH)'. Set it to one of: $(BENCHMARKS)))
	@PYTHONPATH=.link:tests python tests/bench/$(BENCH).py $(ARGS)

clean: bootstrap ## Remove the test lab, its snapshots, and the artifacts of failed tests
	@PYTHONPATH=tests python -m support.snapshots
	rm -rf .cache/artifacts
