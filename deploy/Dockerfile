# The job and the command line in one image: docker build -f deploy/Dockerfile -t tocsin:0.10.0 .
FROM python:3.15.1-slim-trixie AS dependencies

RUN apt-get update \
    && apt-get install --yes --no-install-recommends openjdk-25-jre-headless tini \
    && rm -rf /var/lib/apt/lists/*

# The dependencies have their own layer, which a change of the source does not rebuild.
WORKDIR /opt/tocsin
COPY pyproject.toml requirements.lock ./
COPY deploy/requirements.py ./
# The extras to install: --build-arg EXTRAS="serve stem sigma"
ARG EXTRAS="serve protobuf stem"
RUN python requirements.py $EXTRAS > requirements.txt \
    && pip install --no-cache-dir -c requirements.lock -r requirements.txt

# The wheel of "make wheel". Its kernels run on every x86-64 processor with AVX2.
FROM dependencies AS wheel
COPY README.md LICENSE setup.py ./
COPY deploy/build_wheel.py deploy/
COPY src src
COPY schemas schemas
COPY index index
COPY stream stream
RUN python deploy/build_wheel.py --or-plain

FROM dependencies
COPY --from=wheel /opt/tocsin/dist dist
RUN pip install --no-cache-dir --no-deps dist/*.whl

# Download Spark's Kafka connector now, so that the job starts without internet access.
ENV TOCSIN_CACHE_DIR=/opt/tocsin/cache
RUN python -c "from tocsin.stream.base.jvm.jars import connector_jars; connector_jars()"

# This trains Java's AOT cache, on a temporary broker and job. It compiles kernels only if the wheel has none, as on ARM.
# Both go into the installation, where no volume hides them.
WORKDIR /data
RUN tocsin compile
# Kernels for another processor are kept in the volume.
ENV NUMBA_CACHE_DIR=/data/numba

COPY deploy/healthcheck.py /opt/tocsin/

# The cache must be writable: it also holds local copies of segments when the index is in an object store.
RUN useradd --uid 1000 --create-home tocsin && chown -R tocsin /data /opt/tocsin/cache
USER tocsin

VOLUME /data
# tini forwards signals, and reaps the orphans of Spark's workers and of the compiler.
ENTRYPOINT ["tini", "--", "tocsin"]
CMD ["run"]
