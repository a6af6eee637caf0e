# ./task release builds these artifacts without publishing them.
version: 2
project_name: troupe
env:
  - SOURCE_DATE_EPOCH={{ .CommitTimestamp }} # for the man pages
  # Replace the caller's settings, which would otherwise affect the binaries.
  - CGO_ENABLED=0
  - GOFLAGS=-trimpath -gcflags=all=-dwarf=false
before:
  hooks: [deploy/packages/generate-docs.sh]
builds:
  - id: troupe
    main: ./cmd/troupe
    flags: [-buildvcs=true] # --version needs the tag, commit and date
    tags: [cloud, disable_grpc_modules]
    ldflags: [-s -w]
    mod_timestamp: "{{ .CommitTimestamp }}"
    # Windows builds cannot run the server (ADR 7).
    targets: [linux_amd64, linux_arm64, darwin_amd64, darwin_arm64, windows_amd64, windows_arm64]
archives:
  - builds_info: {owner: root, group: root, mode: 0755, mtime: "{{ .CommitDate }}"}
    files:
      - {src: README.md, info: &info {owner: root, group: root, mode: 0644, mtime: "{{ .CommitDate }}"}}
      - {src: LICENSE, info: *info}
      - {src: .task/package-docs/THIRD_PARTY_NOTICES, strip_parent: true, info: *info}
      - {src: deploy/troupe.yaml, info: *info}
      - {src: deploy/packages/troupe.service, info: *info}
    format_overrides: [{goos: windows, formats: [zip]}]
snapshot: {version_template: "{{ .Env.NEXT_VERSION }}-SNAPSHOT-{{ .ShortCommit }}"}
checksum: {name_template: checksums.txt}
sboms:
  - artifacts: binary # list only the linked modules
    cmd: release # .ci/release; runs in dist
    args: [sbom, $artifact, ../.task/package-docs/THIRD_PARTY_NOTICES, $document]
    documents: ["{{ .Binary }}_{{ .Version }}_{{ .Os }}_{{ .Arch }}.cdx.json"]
nfpms:
  - formats: [deb, rpm]
    ids: [troupe]
    vendor: Troupe
    homepage: https://github.com/troupe-mq/troupe
    maintainer: Troupe <maintainers@troupe-mq.example>
    description: A Kafka-compatible message broker with Raft replication.
    license: Apache-2.0
    section: net
    mtime: "{{ .CommitDate }}"
    rpm: {buildhost: localhost}
    bindir: /usr/bin
    contents:
      - {src: deploy/packages/troupe.service, dst: /lib/systemd/system/troupe.service}
      - {src: deploy/packages/troupe.yaml, dst: /etc/troupe/troupe.yaml, type: "config|noreplace", file_info: {mode: 0640}}
      - {src: LICENSE, dst: /usr/share/licenses/troupe/LICENSE}
      - {src: .task/package-docs/THIRD_PARTY_NOTICES, dst: /usr/share/licenses/troupe/THIRD_PARTY_NOTICES}
      - {src: .task/package-docs/man1/*, dst: /usr/share/man/man1/}
      - {src: .task/package-docs/troupe.bash, dst: /usr/share/bash-completion/completions/troupe}
      - {src: .task/package-docs/troupe.zsh, dst: /usr/share/zsh/vendor-completions/_troupe, packager: deb}
      - {src: .task/package-docs/troupe.zsh, dst: /usr/share/zsh/site-functions/_troupe, packager: rpm}
      - {src: .task/package-docs/troupe.fish, dst: /usr/share/fish/vendor_completions.d/troupe.fish}
    overrides:
      rpm: {dependencies: [shadow-utils]} # provides useradd
    scripts: {postinstall: deploy/packages/postinstall.sh, preremove: deploy/packages/preremove.sh}
brews: # use a formula because macOS quarantines casks that are not notarized
  - repository: {owner: troupe-mq, name: homebrew-tap}
    directory: Formula
    skip_upload: true # write to dist/homebrew for review
    homepage: https://github.com/troupe-mq/troupe
    description: Kafka-compatible message broker
    license: Apache-2.0
    install: |
      bin.install "troupe"
      generate_completions_from_executable(bin/"troupe", "completion")
      system bin/"troupe", "man", man1
      (etc/"troupe").install "deploy/troupe.yaml" => "cluster.yaml.example"
    service: |
      run [opt_bin/"troupe", "server", "--data.dir", var/"lib/troupe", "--listeners", "PLAINTEXT://127.0.0.1:9092"]
      keep_alive successful_exit: false
      log_path var/"log/troupe.log"
      error_log_path var/"log/troupe.log"
    test: |
      assert_match version.to_s, shell_output("#{bin}/troupe --version")
release: {github: {owner: troupe-mq, name: troupe}} # for the URLs in the formula
