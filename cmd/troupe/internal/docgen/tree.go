package docgen

import (
	"encoding/json"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commandInfo is the JSON description of a command.
type commandInfo struct {
	Name     string        `json:"name"`
	Aliases  []string      `json:"aliases,omitempty"`
	Usage    string        `json:"usage,omitempty"` // empty if the command only groups subcommands
	Short    string        `json:"short"`
	Long     string        `json:"long,omitempty"`
	Example  string        `json:"example,omitempty"`
	Flags    []flagInfo    `json:"flags,omitempty"` // excludes inherited flags
	Commands []commandInfo `json:"commands,omitempty"`
}

type flagInfo struct {
	Name    string `json:"name"`
	Short   string `json:"shorthand,omitempty"`
	Type    string `json:"type"`
	Default string `json:"default,omitempty"`
	Usage   string `json:"usage"`
}

// TreeCommand returns the command that prints the whole command tree as JSON.
func TreeCommand() *cobra.Command {
	return &cobra.Command{
		Use: "commands", Short: "Print all commands and flags as JSON", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			e := json.NewEncoder(c.OutOrStdout())
			e.SetEscapeHTML(false)
			e.SetIndent("", " ")
			return e.Encode(describeCommand(c.Root()))
		},
	}
}

func describeCommand(c *cobra.Command) commandInfo {
	t := commandInfo{Name: c.Name(), Aliases: c.Aliases, Short: c.Short, Long: c.Long, Example: c.Example}
	if c.Runnable() {
		t.Usage = c.UseLine()
	}

	visibleLocalFlags(c).VisitAll(func(f *pflag.Flag) {
		t.Flags = append(t.Flags, flagInfo{
			Name: f.Name, Short: f.Shorthand, Type: f.Value.Type(), Default: f.DefValue, Usage: f.Usage,
		})
	})

	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			t.Commands = append(t.Commands, describeCommand(sub))
		}
	}
	return t
}

// visibleLocalFlags returns the flags that c defines, except --help and hidden flags.
func visibleLocalFlags(c *cobra.Command) *pflag.FlagSet {
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "help" && !f.Hidden {
			own.AddFlag(f)
		}
	})
	return own
}
