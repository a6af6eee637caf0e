package main

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var update = flag.Bool("update", false, "write docs/operate/cli.md")

const page = "../../docs/operate/cli.md"

// TestCommandsAreDocumented compares the page with the commands; with -update it writes the page.
func TestCommandsAreDocumented(t *testing.T) {
	want := commandsPage()
	if *update {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(page); err != nil || string(got) != want {
		t.Errorf("docs/operate/cli.md is not what the commands say (%v): go test ./cmd/troupe -run TestCommandsAreDocumented -update", err)
	}
}

// Who reads the help of a command is told what it does and what to type.
func TestHelpTeaches(t *testing.T) {
	each(rootCommand(), func(c *cobra.Command) {
		if c.Short == "" {
			t.Errorf("%s says nothing of itself", c.CommandPath())
		}
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if kind, _ := pflag.UnquoteUsage(f); strings.Contains(kind, " ") {
				t.Errorf("%s: the help takes %q for the value of --%s", c.CommandPath(), kind, f.Name)
			}
		})
		if text := c.LocalFlags().FlagUsages(); strings.Contains(text, "[=") {
			t.Errorf("%s: flags that are there or not are shown with values:\n%s", c.CommandPath(), text)
		}
		if c.HasSubCommands() && c.Example == "" && c.Parent() != nil && c.GroupID == "use" {
			t.Errorf("%s has no example", c.CommandPath())
		}
		for line := range strings.Lines(c.Example) {
			if typed, _, _ := strings.Cut(strings.TrimSpace(line), "#"); typed != "" && !strings.Contains(typed, "troupe ") {
				t.Errorf("%s: an example that is no command: %q", c.CommandPath(), line)
			}
		}
	})
}

// each calls do for the commands that people see, parents first.
func each(c *cobra.Command, do func(*cobra.Command)) {
	if c.Hidden || c.Name() == "help" || c.Name() == "completion" {
		return
	}
	do(c)
	for _, sub := range c.Commands() {
		each(sub, do)
	}
}

func commandsPage() string {
	var b strings.Builder
	b.WriteString("# The command line\n\nGenerated from the commands by `go test ./cmd/troupe -run TestCommandsAreDocumented -update`. `troupe COMMAND --help` says the same.\n\n" + rules)
	r := rootCommand()
	r.InitDefaultHelpCmd()
	for _, g := range r.Groups() {
		fmt.Fprintf(&b, "\n## %s\n", strings.TrimSuffix(g.Title, ":"))
		for _, c := range r.Commands() {
			if c.GroupID == g.ID {
				each(c, func(c *cobra.Command) { section(&b, c) })
			}
		}
	}
	return b.String()
}

// rules hold for all commands that use a cluster.
const rules = "- **Exit codes**: 0 done, 1 failed (also if one item of many has), 2 the command line is wrong.\n" +
	"- **Output**: the answer alone is on standard output, a table or with `-o json` (`--format json`) JSON, whose offsets are whole numbers of 64 bits; `-o awk` is the table without its heads, with a tab between cells; all else is on standard error.\n" +
	"- **What destroys something** is a plan until `--yes`: without it nothing changes and the exit code is 1; `--dry-run` prints the plan and ends with 0.\n" +
	"- **Where the cluster is**: `--brokers`, else `TROUPE_BROKERS`, else the profile (`troupe profile --help`), else `127.0.0.1:9092`. TLS, SASL and all else by `-X name=value`.\n" +
	"- **Completions**: `troupe completion bash|zsh|fish --help`; names of topics and groups are completed, too. `troupe man DIR` writes pages for man, `troupe commands` prints all of this as JSON.\n"

// section documents a command. The flags that all clients have are told once, with their first one.
func section(b *strings.Builder, c *cobra.Command) {
	if c.Flags().Lookup("check-config") != nil { // it takes every setting of a node
		fmt.Fprintf(b, "\n### `%s`\n%s. Its flags are the settings in [configuration.md](configuration.md).\n", c.CommandPath(), c.Short)
		return
	}
	fmt.Fprintf(b, "\n%s `%s`\n%s.\n", strings.Repeat("#", strings.Count(c.CommandPath(), " ")+2), c.CommandPath(), c.Short)
	text := ""
	if c.Long != "" {
		text += c.Long + "\n\n"
	}
	if c.Runnable() {
		text += c.UseLine() + "\n"
	}
	if c.Example != "" {
		text += "\n" + c.Example + "\n"
	}
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "help" && (c.GroupID != "use" || c.Name() == "acl" || c.PersistentFlags().Lookup(f.Name) == nil) {
			own.AddFlag(f)
		}
	})
	if usages := own.FlagUsages(); usages != "" {
		text += "\n" + usages
	}
	if text = strings.Trim(text, "\n"); text != "" {
		fmt.Fprintf(b, "```\n%s\n```\n", text)
	}
}
