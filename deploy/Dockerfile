# The image of replisome: `docker build -t replisome -f deploy/Dockerfile .`
#
# Without access to a registry, deploy/local-images.sh builds the stage `runtime` on its own base image and adds a
# binary that cargo built outside Docker. This stage comes first because the classic builder runs all stages before its
# target.
ARG BASE_IMAGE=debian:bookworm-slim
ARG BUILDER_IMAGE=rust:1.100-bookworm

FROM ${BASE_IMAGE} AS runtime
# The certificate authorities that verify brokers with TLS, and the library for Kerberos.
RUN dpkg -s ca-certificates libgssapi-krb5-2 >/dev/null 2>&1 \
 || { apt-get update && apt-get install -y --no-install-recommends ca-certificates libgssapi-krb5-2 && rm -rf /var/lib/apt/lists/*; }
# A named volume that is mounted here for the first time takes over the owner.
RUN groupadd --gid 7400 replisome \
 && useradd --uid 7400 --gid 7400 --no-create-home --home-dir /var/lib/replisome --shell /usr/sbin/nologin replisome \
 && install -d -o replisome -g replisome -m 0700 /var/lib/replisome
# Kubernetes can check runAsNonRoot only for a number.
USER 7400:7400
WORKDIR /var/lib/replisome
ENTRYPOINT ["replisome"]

# librdkafka and OpenSSL are built from source. This image contains the C++ compiler, make and Perl that they need.
FROM ${BUILDER_IMAGE} AS builder
WORKDIR /src
COPY . .
# The commit in the version: `--build-arg REPLISOME_COMMIT="$(tools/commit.sh)"`.
ARG REPLISOME_COMMIT
RUN OPENSSL_NO_VENDOR=0 cargo build --release --locked -p replisome
RUN tools/licenses.sh >THIRD-PARTY-LICENSES

FROM runtime
COPY --from=builder /src/LICENSE /src/THIRD-PARTY-LICENSES /usr/share/doc/replisome/
COPY --from=builder /src/target/release/replisome /usr/local/bin/replisome
