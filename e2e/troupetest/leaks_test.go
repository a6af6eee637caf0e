package troupetest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
)

// failing is a test that may fail, within one that looks at what it says.
type failing struct {
	testing.TB
	said   strings.Builder
	failed bool
	ends   []func()
}

// mayFail makes one, which ends with the test at the latest.
func mayFail(t *testing.T) *failing {
	f := &failing{TB: t}
	t.Cleanup(f.end)
	return f
}

func (f *failing) Logf(format string, args ...any) { fmt.Fprintf(&f.said, format+"\n", args...) }

func (f *failing) Errorf(format string, args ...any) {
	f.failed = true
	f.Logf(format, args...)
}

func (f *failing) Failed() bool { return f.failed }

func (f *failing) Cleanup(end func()) { f.ends = append(f.ends, end) }

func (f *failing) end() {
	for _, end := range slices.Backward(f.ends) {
		end()
	}
	f.ends = nil
}

func outlives(release <-chan struct{}) { <-release }

// What a broker does not give back is found, and so is a goroutine that it has started and that
// goes on; in that cluster, and not in one beside it.
func TestLeaksAreFound(t *testing.T) {
	f, release := mayFail(t), make(chan struct{})
	defer close(release)
	c := Start(f, func(o *options) { o.goneWithin = 0 })
	c.Broker(1).Node().Ledger().Acquire(inflight.InstanceBytes, 7)
	c.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		c.DropControl()
		go outlives(release)
		return nil, nil, false
	})
	if _, err := c.Admin().ListTopics(t.Context()); err != nil {
		t.Fatal(err)
	}
	Start(t).CheckNoLeaks()
	c.CheckNoLeaks()
	for _, want := range []string{"node 1 has something in flight", "instance_bytes=", "troupetest.outlives"} {
		if !strings.Contains(f.said.String(), want) {
			t.Errorf("nothing is said of %q:\n%s", want, &f.said)
		}
	}
}
