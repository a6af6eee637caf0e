package docgen

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func commands() *cobra.Command {
	root := &cobra.Command{Use: "troupe", Short: "A broker"}
	topic := &cobra.Command{Use: "topic", Short: "Topics"}
	list := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List them", Run: func(*cobra.Command, []string) {}}
	list.Flags().IntP("count", "n", 7, "how many")
	secret := &cobra.Command{Use: "secret", Hidden: true, Run: func(*cobra.Command, []string) {}}
	topic.AddCommand(list, secret)
	root.AddCommand(topic, Tree(), Pages("v1"))
	return root
}

// Programs read commands, flags and their defaults.
func TestTree(t *testing.T) {
	c := commands()
	var out strings.Builder
	c.SetOut(&out)
	c.SetArgs([]string{"commands"})
	var got command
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
		if len(noun.Commands) != 1 || noun.Commands[0].Aliases[0] != "ls" || noun.Commands[0].Flags[0] != (option{"count", "n", "int", "7", "how many"}) {
			t.Errorf("%+v", noun)
		}
		return
	}
	t.Error("topic is missing")
}

// There is a page for each command that is shown, with its flags and where to read on.
func TestPages(t *testing.T) {
	c, dir := commands(), filepath.Join(t.TempDir(), "man1")
	c.SetArgs([]string{"man", dir})
	if err := c.Execute(); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(filepath.Join(dir, "troupe-topic-list.1"))
	for _, want := range []string{"List them", "how many", "troupe-topic(1)", "troupe v1"} {
		if !strings.Contains(string(page), want) {
			t.Errorf("%v: %q is missing in\n%s", err, want, page)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "troupe-topic-secret.1")); err == nil {
		t.Error("a hidden command has a page")
	}
}
