package kafkatools

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/perftest"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/streams"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/verifiable"
)

// script is what the flags that all scripts have say.
type script struct {
	javacompat.Client
	timeout int64 // ms; 0: as long as the command gives it
}

// Commands are the scripts.
func Commands(version string) []*cobra.Command {
	var all []*cobra.Command
	for _, make := range []func(*script) *cobra.Command{
		topics, consumerGroups, newConfigsCommand, newACLsCommand, getOffsets, consoleProducer, consoleConsumer,
		below(streams.Reset), below(perftest.Producer), below(perftest.Consumer), below(perftest.ShareConsumer), below(perftest.Latency),
		below(verifiable.Producer), below(verifiable.Consumer),
	} {
		s := &script{Client: javacompat.Client{Version: version}}
		c := make(s)
		c.Aliases = []string{c.Name() + ".sh"}
		if c.Args == nil {
			c.Args = cobra.NoArgs
		}
		c.Flags().SortFlags = false
		s.Flags(c.Flags())
		all = append(all, c)
	}
	return all
}

// below is a script of a room below this one.
func below(make func(*javacompat.Client) *cobra.Command) func(*script) *cobra.Command {
	return func(s *script) *cobra.Command { return make(&s.Client) }
}

// Called returns the command line of a script by whose name this program was called, as by a link
// from kafka-topics.sh to it; nil if it was called by its own. The script may be none of these.
func Called(args []string) []string {
	name := strings.TrimSuffix(strings.TrimSuffix(filepath.Base(args[0]), ".exe"), ".sh")
	if !strings.HasPrefix(name, "kafka-") {
		return nil
	}
	return append([]string{name}, args[1:]...)
}

// run is one run of a script.
type run struct {
	out, err io.Writer
	client   *kgo.Client
	admin    *kadm.Client
}

// print prints a line. Texts in it are others', and a terminal would obey what may be in them.
func (r *run) print(format string, args ...any) {
	for i, a := range args {
		if s, ok := a.(string); ok {
			args[i] = cli.EscapeNonPrintable(s)
		}
	}
	fmt.Fprintf(r.out, format, args...)
}

// row prints a line of a table, and its texts as print does.
func row(table io.Writer, cells ...any) {
	var texts []string
	for _, c := range cells {
		texts = append(texts, cli.EscapeNonPrintable(fmt.Sprint(c)))
	}
	fmt.Fprintln(table, strings.Join(texts, "\t"))
}

// within is how long a cluster may take to answer what is no stream.
const within = 60 * time.Second

// ask makes what a command runs of what it asks the cluster.
func (s *script) ask(do func(context.Context, *run) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, _ []string) error {
		ctx, cancel := context.WithTimeout(cli.SignalContext(c), within)
		defer cancel()
		r, err := s.connect(ctx, c)
		if err != nil {
			return err
		}
		defer r.client.Close()
		return cli.CommandError(do(ctx, r))
	}
}

func (s *script) connect(ctx context.Context, c *cobra.Command, more ...kgo.Opt) (*run, error) {
	k, err := s.Connect(ctx, more...)
	if err != nil {
		return nil, err
	}
	return &run{c.OutOrStdout(), c.ErrOrStderr(), k, kadm.NewClient(k)}, nil
}

// actions are flags of which exactly one says what is to be done.
func actions(c *cobra.Command, names ...string) {
	c.MarkFlagsOneRequired(names...)
	c.MarkFlagsMutuallyExclusive(names...)
}

// matching reports whether a name is one of those that a regular expression describes, as all
// scripts take it: a comma is an or.
func matching(pattern string) (func(string) bool, error) {
	if pattern == "" {
		return func(string) bool { return true }, nil
	}
	r, err := regexp.Compile(whole(pattern))
	if err != nil {
		return nil, cli.UsageError(err)
	}
	return r.MatchString, nil
}

// whole is a regular expression that describes names from end to end.
func whole(pattern string) string { return "^(?:" + strings.ReplaceAll(pattern, ",", "|") + ")$" }
