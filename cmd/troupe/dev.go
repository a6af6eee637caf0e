package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/broker/faultinject"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/dev"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// local is what the flags of `troupe dev` say, besides the cluster's own options.
type local struct {
	dev.Options
	fresh, untilStdin    bool
	secure               bool
	asks                 dev.SecurityOptions
	memory, ports, print string
	topics               []string
}

func devCommand() *cobra.Command {
	l := &local{Options: dev.Options{Args: func(n dev.Node) []string { return n.ServerArgs() }, FirstMessage: firstMessage}}
	c := &cobra.Command{
		Use:   "dev",
		Short: "Run a cluster on this machine",
		Long: `Runs a cluster of several nodes as processes on this machine: node n has Kafka on port 9092+10(n-1), the other
nodes' connections on the next and the third port, health and metrics on the second. Data stays in the directory
and is found again by the next run. A node that ends is started again, with a pause that grows while it keeps ending.
The nodes share the memory that one node would take. Ctrl-C stops them in good order; a second one stops at once.

It is made for development: groups do not wait for more members before they begin, and a topic that asks for more
replicas than there are nodes gets as many as there are, and a warning. Of the disk 2 GiB stay free, however large it is.
--set says otherwise.

What a program does when a node hangs, dies, is cut off, is slow or has no room, or an answer is lost, is seen by asking
for that over HTTP, on this machine only: curl http://127.0.0.1:9097 (the first node's port +5) says how.

A test in any language starts it with --ports auto --print json --until-stdin-closes, reads one line, which names the
addresses, and closes the pipe at its end; if the test dies, so does the cluster.`,
		Example: `  troupe dev
  troupe dev --nodes 5 --fresh
  troupe dev --nodes 1 --sasl --as-version 3.9
  troupe dev --nodes 1 --ports auto --print json --until-stdin-closes --topic orders:6`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return l.run(c) },
	}
	f := c.Flags()
	f.IntVar(&l.Nodes, "nodes", 3, "how many nodes")
	f.IntVar(&l.BasePort, "base-port", 9092, "Kafka's port on the first node; each next node's is 10 higher")
	f.StringVar(&l.ports, "ports", "", "auto: ports that are free, and unless --data is given data that is forgotten at the end")
	f.StringVar(&l.print, "print", "text", "json: one line on standard output once the cluster is ready, with its addresses; all else on standard error")
	f.BoolVar(&l.untilStdin, "until-stdin-closes", false, "stop when standard input ends, as it does when whoever started this dies")
	f.StringArrayVar(&l.topics, "topic", nil, "NAME or NAME:PARTITIONS, a topic that is there when the cluster is ready")
	f.StringVar(&l.Dir, "data", filepath.Join("data", "cluster"), "directory of the nodes' data")
	f.BoolVar(&l.fresh, "fresh", false, "forget the data of earlier runs")
	f.BoolVar(&l.asks.TLS, "tls", false, "a listener with TLS as well, on port +4 of each node, and what clients need to connect; kept in the data directory")
	f.BoolVar(&l.asks.SASL, "sasl", false, "a listener with passwords as well, on port +4; with --tls one with both")
	f.BoolVar(&l.secure, "secure", false, "--tls, --sasl and ACLs")
	f.StringVar(&l.Release, "as-version", "", "a release of Kafka from 2.1 on, such as 3.9: clients are told what its brokers speak, and no more is answered")
	f.StringVar(&l.memory, "memory", "", "memory of each node, such as 512MiB (default: an equal part of a third of the machine's)")
	f.StringArrayVar(&l.Set, "set", nil, "name=value, for any of Kafka's broker settings, on every node")
	c.AddCommand(devNodeCommand())
	return c
}

// devNodeCommand is what a cluster on this machine runs its nodes by: `troupe server`, with faults.
func devNodeCommand() *cobra.Command {
	var release string
	var cut []string
	c := nodeCommand(func() (f *faultinject.Faults, err error) {
		f = &faultinject.Faults{Dropped: &faultinject.Drops{}}
		peers, err := faultinject.ParseNodes(cut)
		if err != nil {
			return nil, fmt.Errorf("--cut-from: %w", err)
		}
		f.CutFrom(peers...)
		if release != "" {
			f.Release, err = faultinject.ParseRelease(release)
		}
		return f, err
	})
	c.Use, c.Short, c.Hidden = "node", "Run a node of troupe dev", true
	c.Flags().StringVar(&release, "as-version", "", "the release of Kafka that it says it is")
	c.Flags().StringArrayVar(&cut, "cut-from", nil, "a node that it does not reach")
	return c
}

// complete makes the cluster's options of the flags.
func (l *local) complete() (err error) {
	if l.Binary, err = os.Executable(); err != nil {
		return err
	}
	if l.Memory, err = config.MemoryPerNode(l.memory, l.Nodes); err != nil {
		return fmt.Errorf("--memory = %q: %w", l.memory, err)
	}
	if l.Topics, err = dev.ParseTopics(l.topics); err != nil {
		return fmt.Errorf("--topic: %w", err)
	}
	if l.Release != "" {
		if _, err := faultinject.ParseRelease(l.Release); err != nil {
			return fmt.Errorf("--as-version: %w", err)
		}
	}
	out := os.Stdout
	switch l.print {
	case "text":
	case "json":
		l.Ready, out = os.Stdout, os.Stderr
	default:
		return fmt.Errorf("--print is text or json, not %q", l.print)
	}
	l.Out, l.Color = out, colorful(out)
	if l.ports != "" && l.ports != "auto" {
		return fmt.Errorf("--ports is auto, not %q: --base-port chooses them", l.ports)
	}
	return nil
}

func (l *local) run(c *cobra.Command) error {
	if err := files.Supported(); err != nil {
		return failure{err}
	}
	if err := l.complete(); err != nil {
		return err
	}
	if l.ports == "auto" {
		base, err := dev.FindFreeBasePort(l.Nodes)
		if err != nil {
			return failure{err}
		}
		l.BasePort = base
		if !c.Flags().Changed("data") {
			if l.Dir, err = os.MkdirTemp("", "troupe-dev-"); err != nil {
				return failure{err}
			}
			defer os.RemoveAll(l.Dir)
		}
	}
	if l.fresh {
		if err := forget(l.Dir, l.Out); err != nil {
			return failure{err}
		}
	}
	if l.secure {
		l.asks = dev.SecurityOptions{TLS: true, SASL: true, ACLs: true}
	}
	if l.asks != (dev.SecurityOptions{}) {
		if err := l.secured(); err != nil {
			return failure{err}
		}
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if l.untilStdin {
		go func() {
			_, _ = io.Copy(io.Discard, c.InOrStdin()) // however it ends
			signals <- os.Interrupt
		}()
	}
	if err := dev.Run(context.Background(), l.Options, signals); err != nil {
		return failure{err}
	}
	return nil
}

// secured has the cluster made secure, and its users told how to connect.
func (l *local) secured() (err error) {
	if l.Secure, err = dev.LoadOrCreateCredentials(filepath.Join(l.Dir, "secure"), l.asks); err != nil {
		return err
	}
	says, err := l.Secure.WriteClientConfigs(l.BasePort)
	l.FirstMessage = func(address string) string { return firstMessage(address) + says }
	return err
}

// colorful reports whether colors are wanted: on a terminal, unless NO_COLOR is set (no-color.org).
func colorful(f *os.File) bool {
	return onTerminal(f) && os.Getenv("NO_COLOR") == ""
}

// forget deletes the data of earlier runs and says so.
func forget(dir string, out io.Writer) error {
	nodes, err := filepath.Glob(filepath.Join(dir, "node-*"))
	if err != nil {
		return err
	}
	for _, n := range nodes {
		fmt.Fprintln(out, "deleting", n)
		if err := os.RemoveAll(n); err != nil {
			return err
		}
	}
	return nil
}
