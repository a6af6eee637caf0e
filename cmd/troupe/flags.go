package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/commands"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/suggest"
)

// addFormatFlags adds --format, which matches the client commands, and the --json shorthand.
func addFormatFlags(c *cobra.Command, asJSON *bool) {
	c.Flags().VarP((*formatFlag)(asJSON), "format", "o", "output format: text or json")
	c.Flags().BoolVar(asJSON, "json", false, "shorthand for --format json")
}

// printJSON writes resp as JSON to the command's output.
func printJSON(c *cobra.Command, resp any) error {
	if err := cli.NewPrinter(c, "json").PrintJSON(resp); err != nil {
		return runtimeError{err}
	}
	return nil
}

// formatFlag is the value of --format: true for JSON and false for text.
type formatFlag bool

// String implements pflag.Value.
func (f *formatFlag) String() string { return ifElse(bool(*f), "json", "text") }

// Type implements pflag.Value.
func (f *formatFlag) Type() string { return "string" }

// Set implements pflag.Value.
func (f *formatFlag) Set(s string) error {
	if s != "json" && s != "text" {
		return fmt.Errorf("--format must be text or json")
	}
	*f = s == "json"
	return nil
}

// opaqueBoolFlag hides the type of a boolean value from pflag so that help shows --wait instead of
// --wait[=true|false].
type opaqueBoolFlag struct{ pflag.Value }

// decimalFlag is an integer flag that reads 010 as 10, like settings and Kafka's tools. pflag would
// read it as octal.
type decimalFlag struct{ pflag.Value }

// leadingZeros matches the zeros before each number of a comma-separated list.
var leadingZeros = regexp.MustCompile(`((?:^|,)[-+]?)0[0_]*(\d)`)

// Set implements pflag.Value.
func (f decimalFlag) Set(s string) error {
	return f.Value.Set(leadingZeros.ReplaceAllString(s, "$1$2"))
}

// decimalListFlag is a decimalFlag that remains a pflag.SliceValue.
type decimalListFlag struct {
	decimalFlag
	pflag.SliceValue
}

// normalizeFlags adjusts the help text and the integer syntax of the flags of c and its
// subcommands.
func normalizeFlags(c *cobra.Command) {
	c.InitDefaultHelpFlag()
	c.InitDefaultVersionFlag()
	for _, flags := range []*pflag.FlagSet{c.Flags(), c.PersistentFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			// pflag would interpret backquoted text as the name of the flag's value.
			f.Usage = strings.ReplaceAll(f.Usage, "`", "")
			f.Value = normalizeFlagValue(f.Value)
		})
	}

	for _, sub := range c.Commands() {
		normalizeFlags(sub)
	}
}

// normalizeFlagValue wraps a boolean or integer value, unless it is already wrapped.
func normalizeFlagValue(v pflag.Value) pflag.Value {
	switch v.(type) {
	case opaqueBoolFlag, decimalFlag, decimalListFlag:
		return v
	}

	isInteger := strings.HasPrefix(strings.TrimPrefix(v.Type(), "u"), "int")
	list, isList := v.(pflag.SliceValue)
	switch {
	case v.Type() == "bool":
		return opaqueBoolFlag{v}
	case isInteger && isList:
		return decimalListFlag{decimalFlag: decimalFlag{v}, SliceValue: list}
	case isInteger:
		return decimalFlag{v}
	}
	return v
}

// suggestFlag adds a correction to an unknown flag error.
func suggestFlag(c *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return err
	}

	name := unknown.GetSpecifiedName()
	if hint := suggest.CommandFlagHints[commands.Name(c)][name]; hint != "" {
		return fmt.Errorf("%w: %s", err, hint)
	}

	if unknown.GetSpecifiedShortnames() != "" {
		if name != "t" {
			return err
		}
		name = "topic" // as in kcat
	}

	if equivalent := suggest.FlagEquivalents[name]; equivalent != "" && c.Flag(equivalent) != nil {
		return fmt.Errorf("%w: use --%s", err, equivalent)
	}
	if strings.Contains(c.Use, " "+strings.ToUpper(name)) {
		return fmt.Errorf("%w: pass it as an argument: %s", err, c.UseLine())
	}
	if (c.Name() == "server" || c.Name() == "dev") && catalog.Known(name) {
		return fmt.Errorf("%w: use --set %s=VALUE", err, name)
	}

	var names []string
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})
	if closest := suggest.Closest(name, names); closest != "" {
		return fmt.Errorf("%w (did you mean --%s?)", err, closest)
	}
	return err
}
