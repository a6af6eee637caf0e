package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/protocol/adminclient"
)

// Tool is what the flags that all commands have say.
type Tool struct {
	Version string // of the binary, for the client id
	brokers string
	profile string
	set     []string // name=value
	format  string
	Timeout time.Duration
}

// Flags gives a command and those below it the flags that all have.
func (t *Tool) Flags(c *cobra.Command) {
	f := c.PersistentFlags()
	f.StringVarP(&t.brokers, "brokers", "b", "", "host:port of any brokers, with commas (also TROUPE_BROKERS; default "+defaultBrokers+")")
	f.StringVar(&t.profile, "profile", "", "a profile (see troupe profile --help) with a cluster's addresses and credentials (also TROUPE_PROFILE)")
	f.StringArrayVarP(&t.set, "config-opt", "X", nil, "name=value, a setting of the connection as librdkafka names it, such as sasl.username (see troupe profile --help)")
	f.DurationVar(&t.Timeout, "timeout", 30*time.Second, "how long the cluster may take to answer")
	if f.Lookup("format") == nil {
		f.StringVarP(&t.format, "format", "o", "text", "text, json, or awk: cells with a tab between, without heads")
	}
	_ = c.RegisterFlagCompletionFunc("format", cobra.FixedCompletions(Formats, cobra.ShellCompDirectiveNoFileComp))
}

// Session is one run of a command: a connection to the cluster, and where its answer goes.
type Session struct {
	*Printer
	Tool   *Tool
	Client *kgo.Client
	Admin  adminclient.Client
}

// Ask makes what a command runs of what it asks a cluster: within the time that the flags give it.
func (t *Tool) Ask(do func(ctx context.Context, s *Session, args []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		if _, err := OutputFormat(c); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(Interruptible(c), t.Timeout)
		defer cancel()
		s, err := t.Connect(ctx, c)
		if err != nil {
			return err
		}
		defer s.Client.Close()
		return CommandError(do(ctx, s, args))
	}
}

// Connect makes a session, once a broker has answered.
func (t *Tool) Connect(ctx context.Context, c *cobra.Command, more ...kgo.Opt) (*Session, error) {
	client, err := t.dial(ctx, more...)
	if err != nil {
		return nil, err
	}
	return &Session{Printer: NewPrinter(c, t.format), Tool: t, Client: client, Admin: adminclient.New(client)}, nil
}

func (t *Tool) dial(ctx context.Context, more ...kgo.Opt) (*kgo.Client, error) {
	set, err := t.resolveSettings()
	if err != nil {
		return nil, err
	}
	opts, err := set.clientOptions(cmp.Or(t.Version, "unknown"))
	if err != nil {
		return nil, err
	}
	client, err := kgo.NewClient(append(opts, more...)...)
	if err != nil {
		return nil, err
	}
	if err := reach(ctx, client); err != nil {
		client.Close()
		return nil, Failure{fmt.Errorf("no broker answers at %s: %w\nname one with --brokers host:port (--bootstrap-server in Kafka's scripts), TROUPE_BROKERS or --profile; `troupe dev` starts a cluster on this machine",
			Sanitize(set["bootstrap.servers"]), errors.New(DescribeError(err, "")))}
	}
	return client, nil
}

// ReachWithin is how long brokers may take to answer at all.
const ReachWithin = 10 * time.Second

func reach(ctx context.Context, client *kgo.Client) error {
	ctx, cancel := context.WithTimeout(ctx, ReachWithin)
	defer cancel()
	return client.Ping(ctx)
}

// Interruptible is the command's context, which ends at Ctrl-C. A reader of the output that goes is
// found by writing, and is no reason to die.
func Interruptible(c *cobra.Command) context.Context {
	signal.Ignore(syscall.SIGPIPE)
	ctx := c.Context()
	if ctx == nil {
		ctx = context.Background()
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second Ctrl-C ends the process
	return ctx
}
