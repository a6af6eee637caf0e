package cli

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
)

// Tool holds the flag values shared by all client commands.
type Tool struct {
	Version string // binary version, used in the default client ID
	brokers string
	profile string
	set     []string // name=value
	format  string
	Timeout time.Duration
	// resolved, if set, replaces the profile, the environment and the flags.
	resolved settings
}

const defaultTimeout = 30 * time.Second

// NewTool returns a Tool for a command that has its own connection flags. brokers is a comma-separated
// list of host:port; if empty, the environment and profile apply. The name=value pairs in set override
// both.
func NewTool(version, brokers string, set []string) *Tool {
	return &Tool{Version: version, brokers: brokers, set: set, Timeout: defaultTimeout}
}

// AddConnectionFlags adds the flags that select a cluster to c and its subcommands.
func (t *Tool) AddConnectionFlags(c *cobra.Command) {
	f := c.PersistentFlags()
	f.VarP((*clusterFlag)(&t.brokers), "brokers", "b",
		"comma-separated bootstrap servers, as host:port (env TROUPE_BROKERS; default "+defaultBrokers+")")
	f.Var((*clusterFlag)(&t.brokers), "bootstrap-server", "alias for --brokers")
	f.Var((*clusterFlag)(&t.profile), "profile",
		"connection profile to use (env TROUPE_PROFILE; see troupe profile --help)")
	f.StringArrayVarP(&t.set, "config-opt", "X", nil,
		"connection setting as name=value, using librdkafka names such as sasl.username (see "+
			"troupe profile --help)")
}

// clusterFlag selects a cluster. It rejects an empty value, because an unset shell variable would
// otherwise select another cluster.
type clusterFlag string

func (f *clusterFlag) String() string { return string(*f) }
func (f *clusterFlag) Type() string   { return "string" }

func (f *clusterFlag) Set(value string) error {
	if value == "" {
		return errors.New("specify a value, or omit the flag")
	}
	*f = clusterFlag(value)
	return nil
}

// AddFlags adds the shared flags to c and its subcommands.
func (t *Tool) AddFlags(c *cobra.Command) {
	t.AddConnectionFlags(c)
	f := c.PersistentFlags()
	f.DurationVar(&t.Timeout, "timeout", defaultTimeout, "maximum time to wait for the cluster")
	if f.Lookup("format") == nil {
		f.StringVarP(&t.format, "format", "o", "text", "output format: text, json or awk (tab-separated, no header)")
	}
	_ = c.RegisterFlagCompletionFunc("format", cobra.FixedCompletions(Formats, cobra.ShellCompDirectiveNoFileComp))
}

// Session holds the Kafka clients and the printer for one command invocation.
type Session struct {
	*Printer
	Tool   *Tool
	Client *kgo.Client
	Admin  adminclient.Client

	recorder errorRecorder
}

// WithSession returns a cobra RunE function that connects to the cluster and calls do. The context
// expires after --timeout.
func (t *Tool) WithSession(
	do func(ctx context.Context, s *Session, args []string) error,
) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		if _, err := OutputFormat(c); err != nil {
			return err
		}
		return t.Run(c, func(ctx context.Context, s *Session) error { return do(ctx, s, args) })
	}
}

// Run connects to the cluster and calls do with a context that expires after t.Timeout; see
// WithTimeout.
func (t *Tool) Run(c *cobra.Command, do func(context.Context, *Session) error) error {
	ctx, cancel := WithTimeout(SignalContext(c), t.Timeout)
	defer cancel()

	s, err := t.Connect(ctx, c)
	if err != nil {
		return err
	}
	defer s.Client.Close()
	return s.CommandError(do(ctx, s))
}

// Connect returns a session after at least one broker has responded. The caller must close its
// Client.
func (t *Tool) Connect(ctx context.Context, c *cobra.Command, extraOpts ...kgo.Opt) (*Session, error) {
	s := &Session{Printer: NewPrinter(c, t.format), Tool: t}
	client, err := t.Dial(ctx, append([]kgo.Opt{kgo.WithLogger(&s.recorder)}, extraOpts...)...)
	if err != nil {
		return nil, err
	}
	s.Client = client
	s.Admin = adminclient.New(client)
	return s, nil
}

// Dial returns a client after at least one broker has responded. The caller must close it.
func (t *Tool) Dial(ctx context.Context, extraOpts ...kgo.Opt) (*kgo.Client, error) {
	set, err := t.resolveSettings()
	if err != nil {
		return nil, err
	}
	opts, err := set.clientOptions(cmp.Or(t.Version, "unknown"))
	if err != nil {
		return nil, err
	}

	local, err := t.useLocalNode(set)
	if err != nil {
		return nil, err
	}
	if local == nil {
		t.addDevNodes(set)
	}
	opts = append(opts, local...)
	if err := kgo.ValidateOpts(opts...); err != nil {
		return nil, err
	}

	if seeds := splitAddresses(set["bootstrap.servers"]); len(seeds) > 1 {
		if seeds, err = responsiveSeeds(ctx, seeds, opts); err != nil {
			return nil, set.connectError(err)
		}
		opts = append(opts, kgo.SeedBrokers(seeds...))
	}

	client, err := kgo.NewClient(append(opts, extraOpts...)...)
	if err != nil {
		return nil, err
	}
	if err := pingBrokers(ctx, client); err != nil {
		client.Close()
		return nil, set.connectError(err)
	}
	return client, nil
}

// ConnectTimeout limits the wait for the first response from a broker.
const ConnectTimeout = 10 * time.Second

func pingBrokers(ctx context.Context, client *kgo.Client) error {
	ctx, cancel := context.WithTimeout(ctx, ConnectTimeout)
	defer cancel()

	for attempt := 1; ; attempt++ {
		err := client.Ping(ctx)
		if !errors.Is(err, errClosedBeforeResponse) || attempt == MaxConnectAttempts {
			return err
		}
	}
}

// SignalContext returns a command context that is canceled by SIGINT or SIGTERM. It also ignores
// SIGPIPE, so a closed output pipe causes a write error instead of killing the process.
func SignalContext(c *cobra.Command) context.Context {
	signal.Ignore(syscall.SIGPIPE)
	ctx := c.Context()
	if ctx == nil {
		ctx = context.Background()
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // A second Ctrl-C terminates the process.
	return ctx
}
