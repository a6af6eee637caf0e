# The image contains the binary, CA certificates and a /tmp directory for `troupe storage`. Build it
# from the repository root:
#   docker build -f deploy/docker/Dockerfile -t troupe .
FROM --platform=$BUILDPLATFORM golang:1.27 AS base
RUN mkdir -p /out/data /out/tmp

FROM base AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETARCH
RUN CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -tags cloud,disable_grpc_modules \
    -ldflags="-s -w" -o /$TARGETARCH/troupe ./cmd/troupe

FROM scratch
ARG TARGETARCH
COPY --from=base /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /$TARGETARCH/troupe /troupe
COPY --from=base --chown=65532:65532 /out/tmp /tmp
COPY --from=base --chown=65532:65532 /out/data /var/lib/troupe
USER 65532:65532
ENV TROUPE_DATA_DIR=/var/lib/troupe
VOLUME /var/lib/troupe
EXPOSE 9092 9093 9094 9095
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s CMD ["/troupe", "cluster", "ready"]
ENTRYPOINT ["/troupe"]
CMD ["server"]
