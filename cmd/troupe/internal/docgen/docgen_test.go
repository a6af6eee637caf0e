package docgen

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func newTestRoot() *cobra.Command {
	root := &cobra.Command{Use: "troupe", Short: "A broker"}
	topic := &cobra.Command{Use: "topic", Short: "Topics"}
	list := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List them",
		Run:     func(*cobra.Command, []string) {},
	}
	list.Flags().IntP("count", "n", 7, "number of topics")
	secret := &cobra.Command{Use: "secret", Hidden: true, Run: func(*cobra.Command, []string) {}}
	topic.AddCommand(list, secret)
	root.AddCommand(topic, TreeCommand(), ManCommand("v1"))
	return root
}

// The JSON tree includes commands, flags and defaults.
func TestTree(t *testing.T) {
	c := newTestRoot()
	var out strings.Builder
	c.SetOut(&out)
	c.SetArgs([]string{"commands"})
	var got commandInfo
	if err := c.Execute(); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(out.String()), &got); err != nil {
		t.Fatal(err)
	}
	for _, noun := range got.Commands {
		if noun.Name != "topic" {
			continue
		}
		if len(noun.Commands) != 1 || noun.Commands[0].Aliases[0] != "ls" ||
			noun.Commands[0].Flags[0] != (flagInfo{"count", "n", "int", "7", "number of topics"}) {
			t.Errorf("%+v", noun)
		}
		return
	}
	t.Error("topic is missing")
}

// Every visible command has a man page with its flags and cross-references.
func TestPages(t *testing.T) {
	c, dir := newTestRoot(), filepath.Join(t.TempDir(), "man1")
	c.SetArgs([]string{"man", dir})
	if err := c.Execute(); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(filepath.Join(dir, "troupe-topic-list.1"))
	for _, want := range []string{"List them", "number of topics", "troupe-topic(1)", "troupe v1"} {
		if !strings.Contains(string(page), want) {
			t.Errorf("%v: %q is missing in\n%s", err, want, page)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "troupe-topic-secret.1")); err == nil {
		t.Error("a hidden command has a page")
	}
}
