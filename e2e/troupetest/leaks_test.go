package troupetest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
)

// recordingTB records failures and output instead of failing the enclosing test.
type recordingTB struct {
	testing.TB
	output   strings.Builder
	failed   bool
	cleanups []func()
}

// newRecordingTB returns a recordingTB whose cleanups run at the latest when t ends.
func newRecordingTB(t *testing.T) *recordingTB {
	f := &recordingTB{TB: t}
	t.Cleanup(f.runCleanups)
	return f
}

func (t *recordingTB) Logf(format string, args ...any) { fmt.Fprintf(&t.output, format+"\n", args...) }

func (t *recordingTB) Errorf(format string, args ...any) {
	t.failed = true
	t.Logf(format, args...)
}

func (t *recordingTB) Failed() bool { return t.failed }

func (t *recordingTB) Cleanup(cleanup func()) { t.cleanups = append(t.cleanups, cleanup) }

func (t *recordingTB) runCleanups() {
	for _, cleanup := range slices.Backward(t.cleanups) {
		cleanup()
	}
	t.cleanups = nil
}

func leakGoroutine(release <-chan struct{}) { <-release }

// CheckNoLeaks detects unreleased resources and leaked goroutines, and only those of its own
// cluster.
func TestCheckNoLeaksDetectsLeaks(t *testing.T) {
	f, release := newRecordingTB(t), make(chan struct{})
	defer close(release)
	c := Start(f, func(o *options) { o.leakTimeout = 0 })
	hooks.Node(c.Broker(1)).InFlight().Acquire(inflight.InstanceBytes, 7)
	c.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		c.DropControl()
		go leakGoroutine(release)
		return nil, nil, false
	})
	if _, err := c.Admin().ListTopics(t.Context()); err != nil {
		t.Fatal(err)
	}
	Start(t).CheckNoLeaks()
	c.CheckNoLeaks()
	for _, want := range []string{"node 1 has in-flight resources", "instance_bytes=", "troupetest.leakGoroutine"} {
		if !strings.Contains(f.output.String(), want) {
			t.Errorf("output does not contain %q:\n%s", want, &f.output)
		}
	}
}
