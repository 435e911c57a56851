# docker build --file deploy/Dockerfile --tag quipu .
FROM rust:1-trixie AS build
WORKDIR /quipu
COPY Cargo.toml Cargo.lock ./
COPY bench/programs bench/programs
COPY crates crates
COPY deploy deploy
COPY fuzz fuzz
COPY server server
COPY tests tests
COPY xtask xtask
RUN cargo build --release --locked --package quipu --bin quipu

FROM debian:trixie-slim
# The system's authorities verify NATS, and Redis during a migration.
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates && rm -rf /var/lib/apt/lists/*
COPY --from=build /quipu/target/release/quipu /usr/local/bin/quipu
# The settings of `quipu init` name /var/lib/quipu. A new volume gets the owner of the directory that it covers.
RUN useradd --system quipu && install --directory --owner=quipu --mode=700 /data /backups && ln -s /data /var/lib/quipu
USER quipu
VOLUME /data
EXPOSE 6379 9100
ENV QUIPU_DEFAULT_BIND=0.0.0.0 QUIPU_DEFAULT_PORT=6379 QUIPU_DEFAULT_DATA=/data QUIPU_DEFAULT_CONFIG=/etc/quipu/quipu.conf
ENTRYPOINT ["quipu"]
CMD ["serve"]
