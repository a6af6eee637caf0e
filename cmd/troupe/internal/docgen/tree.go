package docgen

import (
	"encoding/json"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// command is a command as programs read it.
type command struct {
	Name     string    `json:"name"`
	Aliases  []string  `json:"aliases,omitempty"`
	Usage    string    `json:"usage,omitempty"` // empty: it only has commands below it
	Short    string    `json:"short"`
	Long     string    `json:"long,omitempty"`
	Example  string    `json:"example,omitempty"`
	Flags    []option  `json:"flags,omitempty"` // those of the commands above count, too
	Commands []command `json:"commands,omitempty"`
}

type option struct {
	Name    string `json:"name"`
	Short   string `json:"shorthand,omitempty"`
	Type    string `json:"type"`
	Default string `json:"default,omitempty"`
	Usage   string `json:"usage"`
}

// Tree is the command that prints the command line it is part of.
func Tree() *cobra.Command {
	return &cobra.Command{
		Use: "commands", Short: "Print every command and flag as JSON, for programs", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			e := json.NewEncoder(c.OutOrStdout())
			e.SetEscapeHTML(false)
			e.SetIndent("", " ")
			return e.Encode(treeOf(c.Root()))
		},
	}
}

func treeOf(c *cobra.Command) command {
	t := command{Name: c.Name(), Aliases: c.Aliases, Short: c.Short, Long: c.Long, Example: c.Example}
	if c.Runnable() {
		t.Usage = c.UseLine()
	}
	ownFlags(c).VisitAll(func(f *pflag.Flag) {
		t.Flags = append(t.Flags, option{f.Name, f.Shorthand, f.Value.Type(), f.DefValue, f.Usage})
	})
	for _, below := range c.Commands() {
		if below.IsAvailableCommand() {
			t.Commands = append(t.Commands, treeOf(below))
		}
	}
	return t
}

// ownFlags are those that a command adds to what the commands above it have.
func ownFlags(c *cobra.Command) *pflag.FlagSet {
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "help" && !f.Hidden {
			own.AddFlag(f)
		}
	})
	return own
}
