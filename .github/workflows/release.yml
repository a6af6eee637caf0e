name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]
  release:
    types: [published]

permissions:
  contents: read

jobs:
  test:
    if: github.event_name == 'push'
    uses: ./.github/workflows/test.yml

  draft:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.26.x
          cache: false # Do not build releases from a cache that other workflows can write.
      - name: Extract the release notes
        run: |
          version="${GITHUB_REF_NAME#v}"
          awk -v version="$version" '/^## / { found = ($2 == version); next } found' CHANGELOG.md \
            > "$RUNNER_TEMP/notes.md"
          if ! grep -q . "$RUNNER_TEMP/notes.md"; then
            echo "::error::CHANGELOG.md has no entries for $version"
            exit 1
          fi
      - name: Check that the Helm chart uses this version
        run: |
          for key in version appVersion; do
            if ! grep -qxF "$key: ${GITHUB_REF_NAME#v}" deploy/helm/troupe/Chart.yaml; then
              echo "::error::set $key to ${GITHUB_REF_NAME#v} in deploy/helm/troupe/Chart.yaml"
              exit 1
            fi
          done
      - name: Build the pinned release tools
        working-directory: .ci/release
        run: go install github.com/goreleaser/goreleaser/v2 github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod
      - name: Create a draft release
        run: GOTOOLCHAIN=$(cat .ci/release/toolchain) goreleaser release --clean --release-notes "$RUNNER_TEMP/notes.md"
        env:
          GITHUB_TOKEN: ${{ secrets.GITHUB_TOKEN }}

  # Registries have no drafts, so this job runs when a maintainer publishes the draft release.
  image:
    if: github.event_name == 'release'
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
      packages: write
    env:
      GH_TOKEN: ${{ secrets.GITHUB_TOKEN }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Download the released binaries
        shell: bash
        run: |
          for arch in amd64 arm64; do
            mkdir -p "dist/$arch"
            gh release download "$GITHUB_REF_NAME" --pattern "troupe_*_linux_$arch.tar.gz" --output - |
              tar -xz -C "dist/$arch" troupe
          done
      - name: Build and push the image
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
          docker buildx create --use
          docker buildx build --push --file deploy/docker/Dockerfile --build-context build=dist \
            --platform linux/amd64,linux/arm64 --tag "ghcr.io/troupe-mq/troupe:${GITHUB_REF_NAME#v}" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
      - name: Package and push the Helm chart
        run: |
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
          helm package deploy/helm/troupe --destination dist
          helm push "dist/troupe-${GITHUB_REF_NAME#v}.tgz" oci://ghcr.io/troupe-mq/charts
