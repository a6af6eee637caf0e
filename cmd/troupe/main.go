// Command troupe is a Kafka-compatible broker and its CLI.
//
// It exits with code 0 on success or graceful shutdown, 1 on a runtime error or forced shutdown,
// 2 on invalid usage, and 78 if the server's configuration or command line is invalid.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/monitoring/logqueue"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/suggest"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools"
)

// Exit codes.
const (
	exitFailure = 1
	exitUsage   = 2
	// exitConfig is EX_CONFIG of sysexits.h. The server uses it instead of exitUsage, which a service
	// manager cannot distinguish from a crash of the Go runtime.
	exitConfig = 78
)

func main() {
	setGCHeadroom(commandGCHeadroom)

	args := kafkatools.ArgsForScriptName(os.Args)
	if args == nil {
		args = os.Args[1:]
	}

	ran, err := run(rootCommand(), args)
	if err == nil {
		return
	}

	code := exitCode(ran, err)
	if errors.As(err, new(serveError)) {
		time.AfterFunc(logqueue.FlushTimeout, func() { os.Exit(code) })
	}
	fmt.Fprintln(os.Stderr, "troupe:", err)
	if code != exitFailure {
		fmt.Fprintf(os.Stderr, "Run '%s --help' for usage.\n", ran.CommandPath())
	}
	os.Exit(code)
}

// exitCode returns the exit code for an error of command c.
func exitCode(c *cobra.Command, err error) int {
	switch {
	case errors.As(err, new(runtimeError)), errors.As(err, new(cli.Failure)):
		return exitFailure
	case c.CommandPath() == "troupe server":
		return exitConfig
	}
	return exitUsage
}

// run executes a command line and returns the selected command.
func run(c *cobra.Command, args []string) (*cobra.Command, error) { return runResolved(c, args, false) }

// runResolved is like run. isAlias is set if args result from a command alias.
func runResolved(c *cobra.Command, args []string, isAlias bool) (*cobra.Command, error) {
	parent, rest, notFound := c.Find(args) // ExecuteC reports lookup errors.
	if notFound != nil && strings.HasPrefix(args[0], "-") {
		// In a command line for kcat, Cobra would mistake a flag's value for the command.
		if err := c.ParseFlags(args); err != nil {
			return c, suggestFlag(c, err)
		}
	}

	if words := unknownSubcommand(parent, rest); len(words) > 0 {
		if resolved := resolveCommandAlias(parent, rest, words); resolved != nil {
			return runResolved(c, resolved, true)
		}
		if err := unknownSubcommandError(parent, words); err != nil {
			return parent, err
		}
	}

	addRpkCheck(parent, isAlias)
	c.SetArgs(args)
	return c.ExecuteC()
}

// unknownSubcommand returns the end of args, from the word that names an unknown subcommand of
// parent. The result is empty if args contain no such word.
func unknownSubcommand(parent *cobra.Command, args []string) []string {
	flags := parent.Flags()
	flags.SetInterspersed(false) // Flags after the subcommand belong to it.
	defer flags.SetInterspersed(true)

	if parent.Runnable() || parent.ParseFlags(args) != nil {
		return nil
	}
	return flags.Args()
}

// unknownSubcommandError returns the error for the result of unknownSubcommand. Cobra would
// otherwise print help and succeed, or report a misleading unknown flag.
func unknownSubcommandError(parent *cobra.Command, words []string) error {
	name := words[0]
	text := fmt.Sprintf("unknown command %q for %s", name, parent.CommandPath())

	path := append(strings.Fields(parent.CommandPath())[1:], words...)
	if equivalent := suggest.FindEquivalent(path); equivalent != "" {
		return fmt.Errorf("%s: use `troupe %s`", text, equivalent)
	}
	if strings.HasPrefix(name, "kafka-") && !parent.HasParent() {
		return fmt.Errorf("%s: %s", text, cmp.Or(suggest.Inapplicable[strings.TrimSuffix(name, ".sh")],
			"use the script from the Kafka distribution, which also works with Troupe"))
	}

	if !parent.HasParent() || slices.Contains(words, "--help") || slices.Contains(words, "-h") {
		return nil // Cobra handles help, its built-in root commands and their suggestions.
	}

	parent.SuggestionsMinimumDistance = 2 // edit distance
	if suggestions := parent.SuggestionsFor(name); len(suggestions) > 0 {
		text += ": did you mean " + strings.Join(suggestions, " or ") + "?"
	}
	return errors.New(text)
}

// runtimeError marks an error that causes exit code 1. Any other error, except a
// cli.Failure, is a usage error.
type runtimeError struct{ error }

// Unwrap returns the underlying error.
func (e runtimeError) Unwrap() error { return e.error }

// serveError marks the failure of a node. The process must exit even if standard error is blocked, so
// that its service manager can restart it.
type serveError struct{ error }

// Unwrap returns the underlying error.
func (e serveError) Unwrap() error { return e.error }
