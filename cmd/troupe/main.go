// Command troupe is a Kafka-compatible broker.
//
// Exit codes: 0 stopped as asked; 1 failed, or a second signal; 2 the configuration or the command
// line is wrong.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/suggest"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools"
)

func main() {
	args := kafkatools.Called(os.Args)
	if args == nil {
		args = os.Args[1:]
	}
	ran, err := run(root(), args)
	if err == nil {
		return
	}
	fmt.Fprintln(os.Stderr, "troupe:", err)
	if errors.As(err, new(failure)) || errors.As(err, new(cli.Failure)) {
		os.Exit(1)
	}
	fmt.Fprintf(os.Stderr, "%s --help says how it is used\n", ran.CommandPath())
	os.Exit(2)
}

// run runs a command line, and returns the command that it names.
func run(c *cobra.Command, args []string) (*cobra.Command, error) {
	noun, rest, _ := c.Find(args) // an error is cobra's to tell
	if err := wrongVerb(noun, rest); err != nil {
		return noun, err
	}
	c.SetArgs(args)
	return c.ExecuteC()
}

// wrongVerb is the error of a noun with a verb that it does not have: cobra would print the help
// and end as if all were well, or complain of a flag that the verb has elsewhere.
func wrongVerb(noun *cobra.Command, args []string) error {
	flags := noun.Flags()
	flags.SetInterspersed(false) // those behind the verb are its own
	defer flags.SetInterspersed(true)
	if noun.Runnable() || noun.ParseFlags(args) != nil || flags.NArg() == 0 {
		return nil
	}
	verb := flags.Arg(0)
	text := fmt.Sprintf("%q is no command of %s", verb, noun.CommandPath())
	if own := suggest.Own(append(strings.Fields(noun.CommandPath())[1:], flags.Args()...)); own != "" {
		return fmt.Errorf("%s: `troupe %s` does it", text, own)
	}
	if strings.HasPrefix(verb, "kafka-") && !noun.HasParent() {
		return fmt.Errorf("%s: %s", text, cmp.Or(suggest.Otherwise[strings.TrimSuffix(verb, ".sh")], "Kafka's own script works with this cluster, too"))
	}
	if !noun.HasParent() || slices.Contains(flags.Args(), "--help") || slices.Contains(flags.Args(), "-h") {
		return nil // cobra knows more commands of the root, and what to suggest
	}
	noun.SuggestionsMinimumDistance = 2 // letters
	if near := noun.SuggestionsFor(verb); len(near) > 0 {
		text += ": did you mean " + strings.Join(near, " or ") + "?"
	}
	return errors.New(text)
}

// failure is an error of a running node; every other error is one of usage.
type failure struct{ error }

// Unwrap returns what failed.
func (f failure) Unwrap() error { return f.error }
