# The job and the command line in one image: docker build -f deploy/Dockerfile -t tocsin:0.2.0 .
FROM python:3.11.13-slim-bookworm

RUN apt-get update \
    && apt-get install --yes --no-install-recommends openjdk-17-jre-headless \
    && rm -rf /var/lib/apt/lists/*

WORKDIR /opt/tocsin
COPY pyproject.toml requirements.lock README.md LICENSE ./
COPY src src
COPY schemas schemas
COPY index index
COPY stream stream
RUN pip install --no-cache-dir -c requirements.lock ".[serve,protobuf]"

# Download Spark's Kafka connector now, so that the job starts without internet access.
ENV TOCSIN_CACHE_DIR=/opt/tocsin/cache
RUN python -c "from tocsin.stream.jvm.jars import connector_jars; connector_jars()"

# The cache must be writable: it also holds local copies of segments when the index is in an object store.
RUN useradd --uid 1000 --create-home tocsin && mkdir /data && chown -R tocsin /data /opt/tocsin/cache
USER tocsin
WORKDIR /data

# Compile the kernels from /data so that the installed package is imported, not the copy in /opt/tocsin: each
# installation has its own cache. A new volume starts with this cache. Portable kernels run on every x86-64 processor
# with AVX2; with TOCSIN_PORTABLE=0 the job compiles for its own processor at its first start.
ENV NUMBA_CACHE_DIR=/data/numba
ENV TOCSIN_PORTABLE=1
RUN tocsin compile

VOLUME /data
ENTRYPOINT ["tocsin"]
CMD ["run"]
