package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/spf13/pflag"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// forPrograms gives a command --format, as those of the client have it. --json says the same, and
// is what programs were told to use before.
func forPrograms(c *cobra.Command, asJSON *bool) {
	c.Flags().VarP((*format)(asJSON), "format", "o", "text or json")
	c.Flags().BoolVar(asJSON, "json", false, "the same as --format json")
}

// printJSON prints an answer for programs.
func printJSON(c *cobra.Command, answer any) error {
	if err := cli.NewPrinter(c, "json").Value(answer); err != nil {
		return failure{err}
	}
	return nil
}

// format is whether an answer is JSON, as the value of a flag.
type format bool

// String implements pflag.Value.
func (f *format) String() string { return choose(bool(*f), "json", "text") }

// Type implements pflag.Value.
func (f *format) Type() string { return "string" }

// Set implements pflag.Value.
func (f *format) Set(s string) error {
	if s != "json" && s != "text" {
		return fmt.Errorf("--format is text or json")
	}
	*f = s == "json"
	return nil
}

// yesOrNo is the value of a flag that is there or not. The help would have --wait[=true|false] if
// it could be seen that the value is a bool.
type yesOrNo struct{ pflag.Value }

// readable makes the flags of a command, and of those below it, ready for the help.
func readable(c *cobra.Command) {
	c.InitDefaultHelpFlag()
	c.InitDefaultVersionFlag()
	for _, flags := range []*pflag.FlagSet{c.Flags(), c.PersistentFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			// pflag takes a command between backquotes for the kind of the value
			f.Usage = strings.ReplaceAll(f.Usage, "`", "")
			if _, done := f.Value.(yesOrNo); !done && f.Value.Type() == "bool" {
				f.Value = yesOrNo{f.Value}
			}
		})
	}
	for _, sub := range c.Commands() {
		readable(sub)
	}
}
