package commands

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/suggest"
)

// Name returns the path of c without the program's name, such as "topic create". It is empty
// for the root.
func Name(c *cobra.Command) string {
	_, name, _ := strings.Cut(c.CommandPath(), " ")
	return name
}

// AddFlagAliases adds suggest.FlagAliases to c and its subcommands as hidden flags.
func AddFlagAliases(c *cobra.Command) {
	for _, sub := range c.Commands() {
		AddFlagAliases(sub)
	}
	if len(suggest.FlagAliases[Name(c)]) == 0 {
		return
	}

	var aliases []*aliasFlag
	for _, alias := range suggest.FlagAliases[Name(c)] {
		aliases = append(aliases, newAliasFlag(c, alias))
	}

	// Args is the first hook after parsing, so all of the command's checks see the translated flags.
	validate, run := c.Args, c.RunE
	var translated []string
	c.Args = func(c *cobra.Command, args []string) (err error) {
		for _, a := range aliases {
			if args, err = a.translate(c, args); err != nil {
				return err
			}
		}
		translated = args

		if validate == nil {
			return nil
		}
		return validate(c, args)
	}
	c.RunE = func(c *cobra.Command, _ []string) error { return run(c, translated) }
}

// aliasFlag holds the parsed values of a suggest.FlagAlias.
type aliasFlag struct {
	suggest.FlagAlias
	values  []string // if the alias takes a value
	enabled bool     // if it has a fixed value
}

func newAliasFlag(c *cobra.Command, alias suggest.FlagAlias) *aliasFlag {
	a := &aliasFlag{FlagAlias: alias}
	name := cmp.Or(a.Name, a.Shorthand) // pflag requires a name.
	if a.Value == "" {
		c.Flags().StringArrayVarP(&a.values, name, a.Shorthand, nil, "")
	} else {
		c.Flags().BoolVarP(&a.enabled, name, a.Shorthand, false, "")
	}
	c.Flags().Lookup(name).Hidden = true
	return a
}

// translate sets the equivalent flag of c, or supplies the argument, and returns c's arguments.
// Conflicts are errors: neither of --to-earliest and --to-latest may silently win.
func (a *aliasFlag) translate(c *cobra.Command, args []string) ([]string, error) {
	values := a.values
	if a.enabled {
		values = []string{a.Value}
	}

	for _, value := range values {
		if a.Flag == "" {
			if len(args) > 0 {
				return nil, fmt.Errorf("--%s cannot be repeated or combined with arguments: use %s", a.Name, c.UseLine())
			}
			args = []string{value}
			continue
		}

		target := c.Flag(a.Flag)
		_, isList := target.Value.(pflag.SliceValue)
		if current := target.Value.String(); target.Changed && !isList && current != value {
			remedy := "specify only one"
			if a.Flag == "section" {
				remedy += ", or omit both for all sections"
			}
			return nil, fmt.Errorf("--%s means --%s=%s, which conflicts with --%[2]s=%[4]s: %[5]s",
				cmp.Or(a.Name, a.Shorthand), a.Flag, value, current, remedy)
		}
		if err := c.Flags().Set(a.Flag, value); err != nil {
			return nil, err
		}
	}
	return args, nil
}
