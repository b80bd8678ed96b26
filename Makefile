# Each target creates the virtual environment .venv if it needs it. docs/development.md has the details.

## Everyday
##   make demo           match real flights against example subscriptions, on a temporary broker and Spark job
##   make console        show the same flights in the web console, until Ctrl-C
##   make test           run the core tests of every package, and a job on a real broker and Spark
##   make test-fast      run the core tests that need no Java
##   make check          check formatting, lint, types and imports
##   make clean          delete all generated files, including .venv
##
## Longer tests
##   make test-long      run the other tests of CI (some need Chromium or SeaweedFS)
##   make test-all       run all tests of CI, and the exhaustive repetitions: all engines, bounds checks, benchmarks
##   make coverage       run the tests of CI, and report line coverage by package and the unreached functions
##   make faults         inject N=50 faults into a job under load, and count lost, duplicated and wrong notifications
##   make soak           run a job under subscription churn for MINUTES=10, and report latency, memory, files and errors
##   make fuzz           fuzz the decoders, the kernels for Avro and Protobuf, and the cost of records, for MINUTES=10 each
##   make fuzz-matching  fuzz the engine, Matcher and the worker, and loading against the oracle for MINUTES=10 each
##   make upgrade-test   kill a job of each earlier release mid-batch and resume it on the present code
##   make release-check  run the checks of a release that have not passed on the present code
##
## Tests with other software
##   make spark-versions run the DataFrame tests and a job with kills on each supported Spark, and on an older broker
##   make version-ranges run the core tests with the lowest and with the newest versions of the dependencies
##   make container-test build the image, and run the Compose file and the pod's containers on Docker or Podman
##   make bare-test      run make demo and make test in a minimal Debian without Java (needs root and debootstrap)
##   make cluster-test   inject incidents into a cluster of several hosts (needs Linux namespaces and SeaweedFS)
##   make examples       run the Java, Go and JavaScript examples against a job (needs a JDK, Maven, Go and npm)
##   make debezium       run the recipe for Debezium, and compare its notifications with SQL (needs PostgreSQL)
##   make event-ruler    compare 10,000 imported EventBridge patterns with event-ruler (needs a JDK)
##   make lucene         compare 5,000 imported query strings with Lucene (needs a JDK)
##   make rsigma         compare 2,000 converted Sigma rules with RSigma (needs Cargo)
##
## Benchmarks
##   make bench          run the end-to-end benchmark
##   make compare        list the answers that differ from the last release's, and the costs that have grown
##   make papers         reproduce the figures of the papers with Tocsin's engines (FULL=1 for the original sizes)
##   make figures        measure the published figures and write their tables (needs a JDK, Maven, Cargo and npm)
##
## Builds and generated files
##   make setup          install, compile the kernels and train Java's AOT cache, without running tests
##   make wheel          build a Linux x86-64 wheel with compiled kernels in dist
##   make site           build the manual as a searchable site in build/site; a broken link fails
##   make docs           regenerate the references of the settings and the Python API
##   make lock           regenerate requirements.lock, after a change of the dependencies
##   make golden         write a golden index directory, after a change of the index format
##   make golden-log     write the golden alert log of this version, for a release
##
## PYTHON=/path/to/python3 selects the interpreter for .venv. ARGS passes arguments on: make test ARGS=tests/index.
## AUTO_INSTALL=0 forbids installing Java and python3-venv where they are missing.

VENV := .venv
BIN := $(VENV)/bin
ARGS ?=
N ?= 50
MINUTES ?= 10
export PYTHON

# The tests start hundreds of interpreters, and without cached bytecode each would compile the sources again.
unexport PYTHONDONTWRITEBYTECODE

# After an edit, a job would compile the kernels itself and use up the time that a test gives it to start.
COMPILE = $(BIN)/tocsin compile --kernels-only

# Three processes keep two cores busy, because tests of a job or a broker often wait.
WORKERS ?= 3
# -rfEs adds the reasons for skipped tests, such as a missing browser, to the summary.
PYTEST = $(BIN)/pytest -n $(WORKERS) --no-loadscope-reorder -rfEs

# pip records the version, so a new one must be installed again.
METADATA = pyproject.toml requirements.lock src/tocsin/_distribution.py

.PHONY: help release-check bare-test cluster-test demo console setup wheel test test-long test-all test-fast coverage upgrade-test container-test spark-versions version-ranges examples check compare figures bench papers faults soak fuzz fuzz-matching event-ruler lucene rsigma debezium golden golden-log docs site lock clean java

help:
	@sed -En 's/^## ?//p' Makefile

# Two weeks of flights are enough for each alert policy to fire.
demo: java $(VENV)/.has-demo
	@$(BIN)/tocsin demo --events 12000 $(ARGS)

console: java $(VENV)/.has-demo
	@$(BIN)/tocsin demo --serve $(ARGS)

# For the targets that start Spark many times.
# "make demo" and "make test" train no AOT cache, because that costs more than their few starts would save.
setup: java $(VENV)/.has-kernels
	@$(BIN)/tocsin compile

test: java $(VENV)/.has-kernels
	@$(COMPILE)
	$(PYTEST) --tier core --examples 20 $(ARGS)

test-long: setup
	$(PYTEST) --tier long --examples 20 $(ARGS)

test-all: setup
	$(PYTEST) -o faulthandler_timeout=1800 $(ARGS)

test-fast: $(VENV)/.has-kernels
	$(PYTEST) --fast $(ARGS)

coverage: setup
	$(BIN)/python -m tests.line_coverage.run $(PYTEST) -m "not exhaustive" --examples 20 $(ARGS)

wheel: $(VENV)/.has-demo
	@$(BIN)/python deploy/build_wheel.py $(ARGS)

upgrade-test: setup
	$(BIN)/pytest tests/upgrade/release_upgrade.py $(ARGS)

container-test: $(VENV)/.has-dev
	$(BIN)/pytest -o faulthandler_timeout=3600 tests/containers/deployments.py $(ARGS)

spark-versions: setup
	$(BIN)/python -m tests.spark_versions.run $(ARGS)

version-ranges: java $(VENV)/.has-dev
	$(BIN)/python -m tests.version_ranges.run $(ARGS)

examples: setup
	$(BIN)/pytest tests/languages/example_programs.py $(ARGS)

cluster-test: setup
	$(BIN)/python -m tests.cluster.run $(ARGS)

bare-test: $(VENV)/.has-dev
	$(BIN)/python -m tests.bare_machine.run $(ARGS)

release-check: $(VENV)/.has-dev
	$(BIN)/python -m tests.release.run $(ARGS)

check: $(VENV)/.has-dev
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy --strict
	! grep -rn --include='*.py' no-untyped-def index/ stream/ schemas/ src/ benchmarks/ examples/
	$(BIN)/lint-imports
	$(BIN)/python tests/check_imports.py

compare: $(VENV)/.has-kernels
	@$(COMPILE)
	$(BIN)/python -m benchmarks.regressions $(ARGS)

figures: setup
	$(BIN)/python -m benchmarks.figures $(ARGS)

bench: setup
	$(BIN)/python -m benchmarks.end_to_end $(ARGS)

faults: setup
	$(BIN)/python -m tests.faults.run --faults $(N) $(ARGS)

soak: setup
	$(BIN)/python -m tests.faults.soak --minutes $(MINUTES) $(ARGS)

papers: $(VENV)/.has-kernels
	$(BIN)/python -m benchmarks.papers $(ARGS)

fuzz: $(VENV)/.has-dev
	NUMBA_BOUNDSCHECK=1 $(BIN)/python -m tests.fuzz.decoders --minutes $(MINUTES) $(ARGS)
	NUMBA_BOUNDSCHECK=1 $(BIN)/python -m tests.fuzz.transcoding avro --minutes $(MINUTES) $(ARGS)
	NUMBA_BOUNDSCHECK=1 $(BIN)/python -m tests.fuzz.transcoding protobuf --minutes $(MINUTES) $(ARGS)
	TOCSIN_COMPILE=inline $(BIN)/python -m tests.fuzz.growth --minutes $(MINUTES) $(ARGS)

fuzz-matching: $(VENV)/.has-kernels
	$(BIN)/python -m tests.fuzz.run --minutes $(MINUTES) $(ARGS)
	TOCSIN_COMPILE=inline $(BIN)/python -m tests.fuzz.wire --minutes $(MINUTES) $(ARGS)
	TOCSIN_COMPILE=inline $(BIN)/python -m tests.fuzz.loading --minutes $(MINUTES) $(ARGS)

event-ruler: java $(VENV)/.has-dev
	$(BIN)/python -m tests.event_ruler.run $(ARGS)

lucene: java $(VENV)/.has-kernels
	$(BIN)/python -m tests.lucene.run $(ARGS)

rsigma: $(VENV)/.has-kernels
	$(BIN)/python -m tests.rsigma.run $(ARGS)

debezium: setup
	$(BIN)/pytest tests/debezium/recipe.py $(ARGS)

# Run this after raising FORMAT in index/segments/storage/array_file.py.
golden: $(VENV)/.has-kernels
	$(BIN)/python -m tests.support.index.golden $(ARGS)

# Run this when making a release.
golden-log: java $(VENV)/.has-kernels
	$(BIN)/python -m tests.support.stream.golden_log $(ARGS)

# A test fails if these generated files are out of date.
docs: $(VENV)/.has-dev
	$(BIN)/tocsin settings --markdown > docs/settings.md
	$(BIN)/python docs/api_reference.py > docs/api.md
	$(BIN)/python -c 'from tocsin.stream.base.config.settings_reference import settings_toml; print(settings_toml(), end="")' > stream/base/config/tocsin.toml

site: $(VENV)/.has-site
	$(BIN)/sphinx-build --quiet --fail-on-warning --fresh-env --conf-dir docs --doctree-dir build/doctrees . build/site
	@echo "tocsin: open build/site/index.html" >&2

# Java may be installed into the virtual environment, so that comes first.
java: | $(VENV)/.has-python
	@sh deploy/java.sh $(VENV)

$(VENV)/.has-python:
	@sh deploy/environment.sh $(VENV)
	@touch $@

$(VENV)/.has-demo: $(METADATA) | $(VENV)/.has-python
	@sh deploy/environment.sh $(VENV) demo
	@touch $@

$(VENV)/.has-dev: $(METADATA) | $(VENV)/.has-python
	@sh deploy/environment.sh $(VENV) dev
	@touch $@

$(VENV)/.has-site: $(METADATA) | $(VENV)/.has-python
	@sh deploy/environment.sh $(VENV) site
	@touch $@

$(VENV)/.has-kernels: $(VENV)/.has-dev
	@$(COMPILE)
	@touch $@ $(VENV)/.has-demo

# Resolve the version ranges of pyproject.toml again, in a separate environment.
lock:
	@CONSTRAINTS=/dev/null sh deploy/environment.sh build/lock dev,site
	@{ echo "# The tested version of every installed package; generated by \"make lock\"."; \
	   build/lock/bin/python -m pip freeze --exclude-editable; } > build/requirements.lock
	@mv build/requirements.lock requirements.lock
	@rm -rf build/lock

clean:
	rm -rf $(VENV) build dist src/tocsin.egg-info skinny/build skinny/*.egg-info .mypy_cache .pytest_cache .ruff_cache .import_linter_cache .hypothesis
	find src schemas index stream tests benchmarks -name __pycache__ -prune -exec rm -rf {} +
