package tiering

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli/commands"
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

func TestConsumeCommandReportsUnreadableObjectAndRetries(t *testing.T) {
	f := start(t, newBucketURL(t), 1)
	f.produce(f.client, 2)
	f.awaitOffset(earliestLocal, 2)
	key := f.awaitObjects(2)[0]
	object, err := f.bucket.Get(t.Context(), key, 0, -1)
	must(t, err)
	must(t, f.bucket.Delete(t.Context(), key))

	var stdout bytes.Buffer
	stderr := &hookWriter{onWrite: func() { must(t, f.bucket.Put(t.Context(), key, object)) }}
	root := &cobra.Command{Use: "troupe"}
	root.AddCommand(commands.All("test")...)
	root.SetOut(&stdout)
	root.SetErr(stderr)
	root.SetArgs([]string{"consume", topic, "--exit", "--brokers", f.Addresses()[0]})
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	must(t, root.ExecuteContext(ctx))
	if got := stderr.text.String(); strings.Count(got, "cannot read events-0 at offset 0") != 1 {
		t.Errorf("got standard error %q, want one warning", got)
	}
	if got := stdout.String(); got != "0\n1\n" {
		t.Errorf("got records %q, want both", got)
	}
}
