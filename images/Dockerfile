# Builds the same images as `make images`, using Docker. To tag them with the names that the charts pull and load them into kind:
#
#   for name in muc-node warren-operator warren-talk; do
#     docker build -f images/Dockerfile --build-arg WARREN_COMMIT=$(git rev-parse HEAD) --target $name -t localhost/$name:0.6.0 .
#     kind load docker-image localhost/$name:0.6.0
#   done
FROM docker.io/library/node:26-bookworm-slim AS web-client
COPY packages/web-client /src/packages/
COPY muc-node/web-client /src/muc-node/web-client
RUN /src/packages/web-client /web-client

FROM docker.io/library/rust:1.100-bookworm AS build
WORKDIR /src
COPY . .
# The build context has no .git, from which the programs would otherwise take their commit.
ARG WARREN_COMMIT
RUN cargo build --release --locked -p warren-muc-node -p warren-operator -p warren-talk
COPY --from=web-client /web-client /web-client
ENV WARREN_WEB_CLIENT=/web-client
RUN for name in muc-node warren-operator warren-talk; do images/rootfs target/release/$name /images/$name; done

FROM scratch AS muc-node
COPY --from=build /images/muc-node /
USER 65532:65532
ENTRYPOINT ["/usr/bin/muc-node"]

FROM scratch AS warren-operator
COPY --from=build /images/warren-operator /
USER 65532:65532
ENTRYPOINT ["/usr/bin/warren-operator"]

FROM scratch AS warren-talk
COPY --from=build /images/warren-talk /
USER 65532:65532
ENTRYPOINT ["/usr/bin/warren-talk"]
