package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// noTraces leaves out gRPC's pages of traces, which no node serves and which are templates.
const noTraces = "grpcnotrace"

// Nothing in the binary calls a method whose name is only known when it runs. One such call has the
// linker keep every exported method: 6 MB of the file, and 4 MiB of every node's memory (ADR 56).
func TestTheLinkerLeavesOutWhatNobodyCalls(t *testing.T) {
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	for _, builds := range []string{"Taskfile.yml", ".goreleaser.yaml", "deploy/docker/Dockerfile"} {
		if text, err := os.ReadFile(filepath.Join(root, builds)); err != nil || !strings.Contains(string(text), noTraces) {
			t.Errorf("%s does not build with the tag %s: %v", builds, noTraces, err)
		}
	}
	link := exec.Command("go", "build", "-tags", noTraces, "-ldflags", "-s -w -dumpdep", "-o", os.DevNull, "./cmd/troupe")
	link.Dir, link.Env = root, append(os.Environ(), "CGO_ENABLED=0") // as task build does
	kept, err := link.CombinedOutput()
	if err != nil || !strings.Contains(string(kept), "-> main.main") {
		t.Fatalf("the linker does not tell what it keeps: %v\n%.2000s", err, kept)
	}
	for line := range strings.Lines(string(kept)) {
		if strings.Contains(line, "<ReflectMethod>") {
			t.Fatalf("methods are called by name; go build -ldflags=-dumpdep shows the way to %s", line)
		}
	}
}
