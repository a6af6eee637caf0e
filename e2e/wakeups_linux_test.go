package e2e

import (
	"debug/buildinfo"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// slackOf returns the timer slack of a thread in ns, or nothing if the thread has ended.
func slackOf(t *testing.T, thread string) string {
	t.Helper()
	text, err := os.ReadFile("/proc/" + thread + "/timerslack_ns")
	if errors.Is(err, fs.ErrPermission) {
		t.Skip("to look at another thread's timer slack takes CAP_SYS_NICE")
	}
	return strings.TrimSpace(string(text))
}

// Every thread of a node wakes late, Go's monitor too, unless whoever starts the node has chosen.
func TestEveryThreadHasTheSlack(t *testing.T) {
	bin, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	if built, err := buildinfo.ReadFile(bin); err != nil || !slices.Contains(built.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "0"}) {
		t.Skip("it takes a build without cgo, as that of task build: ", err)
	}
	c := cluster.Start(t, 1)
	onlyTroupe(t, c)
	want := slackOf(t, "self")
	if want == "50000" {
		want = "1000000"
	}
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", c.Node(1).Pid()))
	if err != nil {
		t.Fatal(err)
	}
	seen := 0
	for _, thread := range threads {
		if got := slackOf(t, thread.Name()); got == want {
			seen++
		} else if got != "" {
			t.Errorf("thread %s has %s ns, and should %s", thread.Name(), got, want)
		}
	}
	if seen < 3 {
		t.Errorf("%d threads were seen", seen)
	}
}
