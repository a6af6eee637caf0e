package streams

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// A broker may call a topic anything.
func TestATerminalObeysNoNameOfATopic(t *testing.T) {
	var notes strings.Builder
	c := &cobra.Command{}
	c.SetErr(&notes)
	r := &reset{id: "shop", Session: &cli.Session{Printer: cli.NewPrinter(c, "text")}}
	_, err := r.doomed(&evidence{id: "shop", others: []string{"shop-eu"}}, []string{"shop-eu-\x1bc-changelog", "shop-us-\x1bc-changelog", "shop-\x1bc-changelog"})
	if err == nil {
		t.Fatal("no topic is doubtful")
	}
	if said := notes.String() + err.Error(); strings.Contains(said, "\x1b") || strings.Count(said, `\x1b`) != 4 {
		t.Errorf("%q", said)
	}
}
