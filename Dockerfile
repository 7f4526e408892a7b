# The service and nothing else: no shell, no package manager.
#
#   docker build -t tidegate:0.4.0 .
#   docker run --rm -p 8080:8080 -p 8081:8081 tidegate:0.4.0
#
# It serves /etc/tidegate/tidegate.yaml if that is mounted, else example policies. The file needs the section `access`.
# Other commands work too: docker run --rm tidegate:0.4.0 --help
#
# With the command /bin/ratelimit, it runs in the place of envoyproxy/ratelimit: docs/coming-from/envoy-ratelimit.md.
#
# For the dashboard, add -p 127.0.0.1:8082:8082, and open the link from `docker exec CONTAINER tidegate token show`.
# To keep that token, and the counts and changes without a Redis, add -v tidegate:/var/lib/tidegate.

FROM node:26-bookworm-slim AS build
RUN apt-get update && apt-get install --yes --no-install-recommends binutils
WORKDIR /src
COPY . .
RUN deploy/rootfs.sh /image

FROM scratch
COPY --from=build /image /
LABEL org.opencontainers.image.title="Tidegate"
LABEL org.opencontainers.image.description="A distributed rate limiter"
LABEL org.opencontainers.image.licenses="Apache-2.0"
ENV PATH=/usr/bin
# All addresses, IPv4 and IPv6.
ENV TIDEGATE_HOST=::
ENV TIDEGATE_DATA_DIRECTORY=/var/lib/tidegate
# The admin token is in /var/lib/tidegate/admin-token.
ENV XDG_STATE_HOME=/var/lib
VOLUME /var/lib/tidegate
WORKDIR /etc/tidegate
USER 65532:65532
# HTTP, gRPC, admin, peers
EXPOSE 8080 8081 8082 8083
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["tidegate", "ready"]
ENTRYPOINT ["tidegate"]
CMD ["serve"]
