package main

import (
	"crypto/sha256"
	"debug/elf"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
)

// sourceRevision is the output of git describe. `./task build` sets it at link time, because Go's own
// version stamping can be disabled.
var sourceRevision string

// version returns the module version. If Go recorded none, it returns "devel" with the source revision
// and a build fingerprint, where available, so that operators can follow a rolling upgrade.
var version = sync.OnceValue(func() string {
	if b, ok := debug.ReadBuildInfo(); ok && b.Main.Version != "" && b.Main.Version != "(devel)" {
		return b.Main.Version
	}
	return strings.TrimSuffix("devel-"+sourceRevision, "-") + buildFingerprint()
})

// buildFingerprint returns a version suffix derived from the Go build ID, which covers the binary's
// content. It returns "" on systems other than Linux.
func buildFingerprint() string {
	f, err := elf.Open("/proc/self/exe")
	if err != nil {
		return ""
	}
	defer f.Close()

	if section := f.Section(".note.go.buildid"); section != nil {
		if id, err := section.Data(); err == nil {
			return fmt.Sprintf("+build.%.4x", sha256.Sum256(id))
		}
	}
	return ""
}

// versionLine returns the version with toolchain, platform and VCS details.
func versionLine() string {
	details := []string{runtime.Version() + " " + runtime.GOOS + "/" + runtime.GOARCH}
	if b, ok := debug.ReadBuildInfo(); ok {
		for _, s := range b.Settings {
			switch s.Key {
			case "vcs.revision":
				details = append(details, "commit "+s.Value[:min(len(s.Value), 12)])
			case "vcs.time":
				details = append(details, "dated "+s.Value)
			case "vcs.modified":
				if s.Value == "true" {
					details = append(details, "modified")
				}
			}
		}
	}
	return version() + " (" + strings.Join(details, ", ") + ")"
}
