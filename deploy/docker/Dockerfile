# Build the minimal image or the Kafka-compatible image from the repository root:
#   docker build -f deploy/docker/Dockerfile -t troupe .
#   docker build -f deploy/docker/Dockerfile --target kafka -t troupe-kafka:8.0.1.0 .
# .ci/release/image.go builds the release images with the same settings.
FROM --platform=$BUILDPLATFORM golang:1.27 AS base
WORKDIR /src

FROM base AS build
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETARCH
RUN CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -tags cloud,disable_grpc_modules \
    -ldflags="-s -w" -o /out/usr/bin/troupe ./cmd/troupe
RUN install -D -m 644 -t /out/etc/ssl/certs /etc/ssl/certs/ca-certificates.crt

FROM base AS kafka-files
COPY deploy/docker .
ARG TARGETARCH
# --update selects Debian's current packages, because its mirrors delete the pinned versions.
RUN ./fetch-packages.sh /packages --update && ./rootfs.sh /out kafka $TARGETARCH /packages && \
    find /out ! -type l -perm -g+w -exec chown 1000:1000 {} +

FROM base AS minimal-files
COPY deploy/docker .
RUN ./rootfs.sh /out minimal && find /out ! -type l -perm -g+w -exec chown 65532:65532 {} +

FROM scratch AS kafka
COPY --from=build /out /
COPY --from=kafka-files /out /
USER 1000:1000
ENV PATH=/usr/local/bin:/usr/bin:/opt/kafka/bin HOME=/home/appuser TROUPE_ENDPOINTS_FILE=/dev/shm/troupe-endpoints.json
WORKDIR /home/appuser
VOLUME /var/lib/kafka/data
EXPOSE 9092
HEALTHCHECK --interval=2s --start-period=60s CMD ["troupe", "cluster", "ready"]
CMD ["/etc/kafka/docker/run"]

FROM scratch AS minimal
COPY --from=build /out /
COPY --from=minimal-files /out /
USER 65532:65532
ENV PATH=/usr/bin HOME=/home/troupe TROUPE_DATA_DIR=/var/lib/troupe
WORKDIR /home/troupe
VOLUME /var/lib/troupe
EXPOSE 9092 9093 9094 9095
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s CMD ["troupe", "cluster", "ready"]
ENTRYPOINT ["troupe"]
CMD ["server"]
