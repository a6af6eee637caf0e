package offsite

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/commands"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// hookWriter records its input and calls onWrite after each write.
type hookWriter struct {
	text    bytes.Buffer
	onWrite func()
}

func (w *hookWriter) Write(p []byte) (int, error) {
	defer w.onWrite()
	return w.text.Write(p)
}

// The partition leader stops after the first record, so the command must also find the new leader.
func TestTieringConsumeCommandReportsUnreadableObjectAndRetries(t *testing.T) {
	longtest.Require(t)
	f := startTieredCluster(t, newBucketURL(t), 3)
	f.produce(f.client, 2)
	f.awaitOffset(earliestLocal, 2)
	var key string
	f.eventually("node 1 knows both segments", func(context.Context) error {
		n := hooks.Node(f.Broker(1))
		segments := n.Replica(n.Image().Partition(tieredTopic, 0).RaftGroup).View().Remote()
		if len(segments) != 2 {
			return fmt.Errorf("segments: %v", segments)
		}
		key = segments[1].Key
		return nil
	})
	object, err := f.bucket.Get(t.Context(), key, 0, -1)
	must(t, err)
	must(t, f.bucket.Delete(t.Context(), key))

	stdout := &hookWriter{onWrite: sync.OnceFunc(func() { f.Stop(f.LeaderOf(tieredTopic, 0)) })}
	stderr := &hookWriter{onWrite: func() { must(t, f.bucket.Put(t.Context(), key, object)) }}
	root := &cobra.Command{Use: "troupe"}
	root.AddCommand(commands.All("test", nil)...)
	root.SetOut(stdout)
	root.SetErr(stderr)
	root.SetArgs([]string{"consume", tieredTopic, "--exit", "--brokers", strings.Join(f.Addresses(), ",")})
	ctx := polltest.Context(t)
	must(t, root.ExecuteContext(ctx))
	if got := stderr.text.String(); strings.Count(got, "cannot read events-0 at offset 1") != 1 {
		t.Errorf("got standard error %q, want one warning", got)
	}
	if got := stdout.text.String(); got != "0\n1\n" {
		t.Errorf("got records %q, want both", got)
	}
}
