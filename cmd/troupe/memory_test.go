package main

import (
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"runtime/metrics"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestGCHeadroomIsIndependentOfHeapSize(t *testing.T) {
	const childEnv = "GC_HEADROOM_TEST_CHILD" // limitMemory affects a process permanently
	if os.Getenv(childEnv) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), childEnv+"=1", "GOGC=", "GOMEMLIMIT=")
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	limitMemory(1<<30, slog.New(slog.DiscardHandler))
	for _, size := range []int{8 << 20, 128 << 20, 8 << 20} {
		live := make([]byte, size)
		polltest.Until(t, "about 32 MiB of headroom", func() bool {
			s := []metrics.Sample{{Name: "/gc/heap/goal:bytes"}, {Name: "/gc/heap/live:bytes"}}
			runtime.GC()
			metrics.Read(s)
			headroom := s[0].Value.Uint64() - 2*s[1].Value.Uint64()
			return headroom > 28<<20 && headroom < 40<<20
		})
		runtime.KeepAlive(live)
	}
}
