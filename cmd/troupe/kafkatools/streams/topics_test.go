package streams

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// Topic names returned by a broker are untrusted.
func TestTopicNamesAreEscaped(t *testing.T) {
	var notes strings.Builder
	c := &cobra.Command{}
	c.SetErr(&notes)
	r := &resetter{id: "shop", Session: &cli.Session{Printer: cli.NewPrinter(c, "text")}}
	_, err := r.topicsToDelete(&ownershipEvidence{id: "shop", otherGroups: []string{"shop-eu"}},
		[]string{"shop-eu-\x1bc-changelog", "shop-us-\x1bc-changelog", "shop-\x1bc-changelog"})
	if err == nil {
		t.Fatal("got nil, want an ambiguous ownership error")
	}
	if out := notes.String() + err.Error(); strings.Contains(out, "\x1b") || strings.Count(out, `\x1b`) != 4 {
		t.Errorf("%q", out)
	}
}
