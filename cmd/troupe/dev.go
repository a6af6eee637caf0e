package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/broker/faultinject"
	"github.com/troupe-mq/troupe/actors/monitoring/cgroup"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/dev"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/resources"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// Default ports of the first node.
const (
	devBasePort     = 9092
	devRegistryPort = 8081
)

// devFlags holds the flags of `troupe dev`.
type devFlags struct {
	dev.Options
	fresh, untilStdin    bool
	secure, verbose      bool
	security             dev.SecurityOptions
	listen               string
	memory, ports, print string
	topics               []string
}

func devCommand() *cobra.Command {
	opts := &devFlags{
		Options: dev.Options{Args: func(n dev.Node) []string { return n.ServerArgs() }, FirstMessage: quickStartHelp},
	}
	c := &cobra.Command{
		Use:   "dev",
		Short: "Run a local development cluster",
		Long: `Run a development cluster with one process per node. Node n serves Kafka clients on port 9092+10(n-1), peers on that
port +1 and +3, and HTTP on that port +2. Data persists across runs. Crashed nodes restart with exponential backoff.
The nodes share the default memory budget of one node. Press Ctrl-C to stop gracefully, or twice to stop immediately.

Each node serves the schema registry on its Kafka port +4. With the default ports, the first node uses port 8081 instead
if it is free.

Development defaults apply: groups have no initial rebalance delay, replication factors are capped at the node count
with a warning, and the minimum free disk space is 512 MiB regardless of disk size. Override them with --set.
The command fails if a node starts with less free space.

A local HTTP API injects hangs, crashes, network partitions, latency, full disks and lost responses.
For usage, run curl http://127.0.0.1:9097 (the first node's port +5).

In tests, pass --ports auto --print json --until-stdin-closes and read the addresses from the first output line.
The cluster stops when the test closes standard input or exits.`,
		Example: `  troupe dev
  troupe dev --demo
  troupe dev --nodes 5 --fresh
  troupe dev --nodes 1 --sasl --as-version 3.9
  troupe dev --nodes 1 --ports auto --print json --until-stdin-closes --topic orders:6`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			err := opts.run(c)
			if errors.As(err, new(runtimeError)) {
				return errors.Join(err, resources.CheckWritable(opts.Dir))
			}
			return err
		},
	}

	f := c.Flags()
	f.IntVar(&opts.Nodes, "nodes", 3, "number of nodes")
	f.IntVar(&opts.BasePort, "base-port", devBasePort,
		"Kafka port of the first node; increases by 10 for each additional node")
	f.StringVar(&opts.listen, "listen", "127.0.0.1",
		"set to 0.0.0.0 in a container; without --sasl, any host that reaches the ports can read and modify all data")
	f.StringVar(&opts.ports,
		"ports", "", "set to auto to select free ports and, unless --data is set, use a temporary data directory")
	f.StringVar(&opts.print,
		"print", "text", "output format: text, or json to print one line of addresses when ready and send logs "+
			"to standard error")
	f.BoolVar(&opts.untilStdin, "until-stdin-closes", false,
		"stop when standard input closes, for example because the parent process exited")
	f.StringArrayVar(&opts.topics, "topic", nil, "topic to create at startup, as NAME or NAME:PARTITIONS")
	f.StringVar(&opts.Dir, "data", filepath.Join("data", "cluster"), "parent directory of the node data directories")
	f.BoolVar(&opts.Demo, "demo", false,
		"generate sample traffic in demo-* topics: consumer groups, Avro, transactions, a share group and a quota")
	f.BoolVar(&opts.Registry, "registry", true,
		"serve the schema registry; pass --registry=false if another registry uses the _schemas topic")
	f.BoolVar(&opts.verbose, "verbose", false,
		"print node logs instead of writing them to nodes.log in the data directory")
	f.BoolVar(&opts.fresh, "fresh", false,
		"delete node data from previous runs, and the bucket if its format is unsupported")
	f.BoolVar(&opts.security.TLS, "tls", false,
		"require TLS for Kafka clients and write client configuration files to the data directory")
	f.BoolVar(&opts.security.SASL, "sasl", false,
		"require a password for Kafka clients and HTTP; combine with --tls for SASL_SSL")
	f.BoolVar(&opts.secure, "secure", false,
		"enable TLS, SASL, ACLs and mutual TLS between nodes; resources without ACLs are open to all users")
	f.StringVar(&opts.Release, "as-version", "",
		"advertise and accept only the API versions of this Kafka release, such as 3.9 (2.1 or later)")
	f.StringVar(&opts.memory, "memory", "",
		"memory budget per node, such as 512MiB (default: one third of the machine's memory, divided equally)")
	f.StringArrayVar(&opts.Set, "set", nil, "broker setting for every node, as name=value")
	opts.File.AddFlags(c)

	c.AddCommand(devNodeCommand())
	return c
}

// devNodeCommand returns the hidden command that `troupe dev` runs for each node. It is `troupe
// server` with fault injection.
func devNodeCommand() *cobra.Command {
	var release string
	var blocked []string
	c := nodeCommand(func() (f *faultinject.Faults, err error) {
		f = &faultinject.Faults{
			Drops: &faultinject.Drops{}, ExemptClientID: dev.ClientID, Token: os.Getenv(dev.FaultTokenEnv),
		}

		peers, err := faultinject.ParseNodeIDs(blocked)
		if err != nil {
			return nil, fmt.Errorf("--blocked-peer: %w", err)
		}
		f.SetBlockedPeers(peers...)

		if release != "" {
			f.Release, err = faultinject.ParseRelease(release)
		}
		return f, err
	})

	c.Use = "node"
	c.Short = "Run a node of troupe dev"
	c.Hidden = true
	c.Flags().StringVar(&release, "as-version", "", "Kafka release whose API versions to advertise")
	c.Flags().StringArrayVar(&blocked, "blocked-peer", nil, "ID of a node to which traffic is blocked")
	return c
}

// resolveOptions validates the flags and derives the cluster options from them.
func (f *devFlags) resolveOptions() (err error) {
	if f.Binary, err = os.Executable(); err != nil {
		return err
	}

	if f.Memory, err = config.MemoryPerNode(f.memory, f.Nodes); err != nil {
		return fmt.Errorf("--memory = %q: %w", f.memory, err)
	}
	if err := resources.CheckMemory(f.Memory*int64(f.Nodes), cgroup.MachineMemory()); err != nil {
		return fmt.Errorf("--nodes %d: %w", f.Nodes, err)
	}

	if f.Topics, err = dev.ParseTopics(f.topics); err != nil {
		return fmt.Errorf("--topic: %w", err)
	}
	if err := f.File.Check(); err != nil {
		return err
	}
	if f.Release != "" {
		if _, err := faultinject.ParseRelease(f.Release); err != nil {
			return fmt.Errorf("--as-version: %w", err)
		}
	}

	out := os.Stdout
	switch f.print {
	case "text": // Everything goes to standard output.
	case "json":
		f.Ready = os.Stdout
		out = os.Stderr
	default:
		return fmt.Errorf("--print must be text or json, got %q", f.print)
	}
	f.Out = out
	f.Color = useColor(out)

	f.Expose = f.listen == "0.0.0.0"
	if !f.Expose && f.listen != "127.0.0.1" {
		return fmt.Errorf("--listen must be 127.0.0.1 or 0.0.0.0, got %q", f.listen)
	}
	if f.ports != "" && f.ports != "auto" {
		return fmt.Errorf("--ports must be auto, got %q; use --base-port to select specific ports", f.ports)
	}
	return nil
}

func (f *devFlags) run(c *cobra.Command) error {
	if err := files.CheckPlatform(); err != nil {
		return runtimeError{err}
	}
	if err := f.resolveOptions(); err != nil {
		return err
	}

	if f.ports == "auto" {
		base, release, err := dev.ReservePorts(f.Nodes)
		if err != nil {
			return runtimeError{err}
		}
		defer release()
		f.BasePort = base
		if !c.Flags().Changed("data") {
			if f.Dir, err = os.MkdirTemp("", "troupe-dev-"); err != nil {
				return runtimeError{err}
			}
			defer os.RemoveAll(f.Dir)
		}
	}

	if f.BasePort == devBasePort { // Only one cluster can use this port, so clusters do not compete.
		f.RegistryPort = devRegistryPort
	}
	if !f.verbose && f.Ready == nil {
		f.LogFile = filepath.Join(f.Dir, "nodes.log")
	}

	if err := f.prepareData(c.Context()); err != nil {
		return runtimeError{err}
	}

	if f.secure {
		f.security = dev.SecurityOptions{TLS: true, SASL: true, ACLs: true}
	}
	if f.security != (dev.SecurityOptions{}) {
		if err := f.setUpSecurity(); err != nil {
			return runtimeError{err}
		}
	}

	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if f.untilStdin {
		signal.Ignore(syscall.SIGPIPE) // Stop the nodes and delete the data even if the parent has exited.
		go func() {
			_, _ = io.Copy(io.Discard, c.InOrStdin()) // Stop on EOF or any read error.
			signals <- os.Interrupt
		}()
	}

	if err := dev.Run(context.Background(), f.Options, signals); err != nil {
		return runtimeError{err}
	}
	return nil
}

// setUpSecurity prepares credentials and adds connection instructions to the welcome message.
func (f *devFlags) setUpSecurity() (err error) {
	if f.Secure, err = dev.LoadOrCreateCredentials(filepath.Join(f.Dir, "secure"), f.security); err != nil {
		return err
	}

	help, err := f.Secure.WriteClientConfigs(f.BasePort)
	f.FirstMessage = func(address string) string { return quickStartHelp(address) + help }
	return err
}

// useColor reports whether f is a terminal and NO_COLOR is unset (no-color.org).
func useColor(f *os.File) bool {
	return cli.IsTerminal(f) && os.Getenv("NO_COLOR") == ""
}

// nodeDirPattern matches the directories that troupe dev creates, but not copies such as node-1.old.
var nodeDirPattern = regexp.MustCompile(`^node-\d+$`)

// prepareData rejects data in an unsupported format. If --fresh is set, it instead deletes that data
// and all node directories. It must run before anything is written to the data directory.
func (f *devFlags) prepareData(ctx context.Context) error {
	entries, err := os.ReadDir(f.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	var unsupported []error
	var deletable []string
	for _, e := range entries {
		dir := filepath.Join(f.Dir, e.Name())
		switch {
		case nodeDirPattern.MatchString(e.Name()):
			deletable = append(deletable, dir)
			if err := badger.CheckFormat(filepath.Join(dir, "store")); errors.Is(err, storage.ErrUnsupportedFormat) {
				unsupported = append(unsupported, fmt.Errorf("%s: %w", dir, err))
			}
		case e.Name() == "bucket":
			if err := checkBucketFormat(ctx, dir); errors.Is(err, tiering.ErrUnsupportedFormat) {
				deletable = append(deletable, dir)
				unsupported = append(unsupported, fmt.Errorf("%s: %w", dir, err))
			}
		}
	}

	if !f.fresh {
		if len(unsupported) == 0 {
			return nil
		}
		return fmt.Errorf("%w\nTo delete %s, add --fresh: ./task run-cluster -- --fresh",
			unsupported[len(unsupported)-1], strings.Join(deletable, ", "))
	}

	for _, dir := range deletable {
		fmt.Fprintln(f.Out, "deleting", dir)
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
	}
	return nil
}

// checkBucketFormat calls tiering.CheckFormat on the bucket in dir.
func checkBucketFormat(ctx context.Context, dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}

	b, err := objstore.Open(ctx, objstore.FileURL(dir))
	if err != nil {
		return err
	}
	return errors.Join(tiering.CheckFormat(ctx, b), b.Close())
}
