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
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/perftest"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/streams"
)

// script holds the flags common to all scripts.
type script struct{ javacompat.Client }

// Commands returns a command for each supported Kafka script.
func Commands(version string) []*cobra.Command {
	var all []*cobra.Command
	for _, newCommand := range []func(*script) *cobra.Command{
		newTopicsCommand, newConsumerGroupsCommand, newConfigsCommand, newACLsCommand, newGetOffsetsCommand,
		newConsoleProducerCommand, newConsoleConsumerCommand,
		adaptCommand(streams.NewResetCommand), adaptCommand(perftest.NewProducerCommand),
		adaptCommand(perftest.NewConsumerCommand),
		newAPIVersionsCommand, newClusterCommand, newMetadataQuorumCommand,
	} {
		s := &script{Client: javacompat.Client{Version: version, StartupWait: requestTimeout}}
		c := newCommand(s)
		c.Aliases = []string{c.Name() + ".sh"}
		if c.Args == nil {
			c.Args = cobra.NoArgs
		}
		c.Flags().SortFlags = false
		s.AddFlags(c.Flags())
		all = append(all, c)
	}
	return all
}

// adaptCommand adapts a subpackage's command constructor to accept a script.
func adaptCommand(newCommand func(*javacompat.Client) *cobra.Command) func(*script) *cobra.Command {
	return func(s *script) *cobra.Command { return newCommand(&s.Client) }
}

// ArgsForScriptName returns the subcommand and arguments to run if the binary was invoked through a
// kafka-* link, or nil otherwise. It does not check that the script is supported.
func ArgsForScriptName(args []string) []string {
	name := strings.TrimSuffix(strings.TrimSuffix(filepath.Base(args[0]), ".exe"), ".sh")
	if !strings.HasPrefix(name, "kafka-") {
		return nil
	}
	return append([]string{name}, args[1:]...)
}

// session holds the clients and output streams of one script invocation.
type session struct {
	out, err io.Writer
	client   *kgo.Client
	admin    adminclient.Client
}

// print writes formatted output. It escapes string arguments to prevent terminal escape injection.
func (sess *session) print(format string, args ...any) {
	for i, a := range args {
		if s, ok := a.(string); ok {
			args[i] = cli.EscapeNonPrintable(s)
		}
	}
	fmt.Fprintf(sess.out, format, args...)
}

// printRow writes a tab-separated row with non-printable characters escaped.
func printRow(table io.Writer, cells ...any) {
	var texts []string
	for _, c := range cells {
		texts = append(texts, cli.EscapeNonPrintable(fmt.Sprint(c)))
	}
	fmt.Fprintln(table, strings.Join(texts, "\t"))
}

// requestTimeout limits non-streaming commands.
const requestTimeout = 60 * time.Second

// withSession returns a cobra RunE function that connects to the cluster and calls do within
// requestTimeout.
func (s *script) withSession(do func(context.Context, *session) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, _ []string) error {
		ctx, cancel := cli.WithTimeout(cli.SignalContext(c), requestTimeout)
		defer cancel()

		r, err := s.connect(ctx, c)
		if err != nil {
			return err
		}
		defer r.client.Close()
		return cli.CommandError(do(ctx, r))
	}
}

func (s *script) connect(ctx context.Context, c *cobra.Command, more ...kgo.Opt) (*session, error) {
	k, err := s.Connect(ctx, more...)
	if err != nil {
		return nil, err
	}
	return &session{out: c.OutOrStdout(), err: c.ErrOrStderr(), client: k, admin: adminclient.New(k)}, nil
}

// requireOneAction requires exactly one of the named flags.
func requireOneAction(c *cobra.Command, names ...string) {
	c.MarkFlagsOneRequired(names...)
	c.MarkFlagsMutuallyExclusive(names...)
}

// compileNameFilter returns a predicate that matches entire names against pattern. An empty pattern
// matches all names.
func compileNameFilter(pattern string) (func(string) bool, error) {
	if pattern == "" {
		return func(string) bool { return true }, nil
	}
	r, err := regexp.Compile(anchorPattern(pattern))
	if err != nil {
		return nil, cli.UsageError(err)
	}
	return r.MatchString, nil
}

// anchorPattern anchors pattern at both ends and converts commas to alternation, as Kafka's scripts
// do.
func anchorPattern(pattern string) string {
	return "^(?:" + strings.ReplaceAll(pattern, ",", "|") + ")$"
}
