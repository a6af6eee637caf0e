package main

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/broker/faultinject"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/commands"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/docgen"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage/badger"
)

func root() *cobra.Command {
	c := &cobra.Command{
		Use:   "troupe",
		Short: "A Kafka-compatible broker: every partition its own Raft group, acknowledged means fsynced on a majority",
		Example: `  troupe dev                           # a cluster of three on this machine
  troupe produce greetings hello       # a first message
  troupe consume greetings --exit      # read it
  troupe server --listeners PLAINTEXT://localhost:9092   # a cluster of one for this machine, data in ./data
  troupe server --config troupe.yaml   # a member of a cluster`,
		Version:       versionLine(),
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	c.AddGroup(&cobra.Group{ID: "run", Title: "Run a cluster:"}, &cobra.Group{ID: "operate", Title: "Operate it:"}, &cobra.Group{ID: "use", Title: "Use any cluster that speaks Kafka's protocol:"},
		&cobra.Group{ID: "scripts", Title: "Kafka's scripts, for run-books (also by links such as kafka-topics.sh to this binary):"})
	group(c, "run", devCommand(), serverCommand())
	group(c, "operate", clusterCommand(), storageCommand(), tlsCommand(), selfTestCommand(), bundleCommand())
	for _, noun := range commands.All(version()) {
		switch noun.Name() {
		case "topic":
			noun = withReplicas(noun)
		case "explain":
			noun = withSlow(noun)
		case "config":
			noun.AddCommand(importCommand())
		}
		group(c, "use", noun)
	}
	group(c, "scripts", kafkatools.Commands(version())...)
	c.AddCommand(&cobra.Command{
		Use: "version", Short: "Print the version", Args: cobra.NoArgs,
		Run: func(c *cobra.Command, _ []string) { fmt.Fprintln(c.OutOrStdout(), version()) },
	})
	c.AddCommand(docgen.TreeCommand(), docgen.ManCommand(version()))
	readable(c)
	return c
}

// group adds commands under a heading of the help.
func group(root *cobra.Command, id string, all ...*cobra.Command) {
	for _, c := range all {
		c.GroupID = id
		root.AddCommand(c)
	}
}

func version() string {
	if b, ok := debug.ReadBuildInfo(); ok && b.Main.Version != "" {
		return b.Main.Version
	}
	return "(devel)"
}

// versionLine is the version with what it was built from and by.
func versionLine() string {
	about := []string{runtime.Version() + " " + runtime.GOOS + "/" + runtime.GOARCH}
	if b, ok := debug.ReadBuildInfo(); ok {
		for _, s := range b.Settings {
			switch s.Key {
			case "vcs.revision":
				about = append(about, "commit "+s.Value[:min(len(s.Value), 12)])
			case "vcs.time":
				about = append(about, "of "+s.Value)
			case "vcs.modified":
				if s.Value == "true" {
					about = append(about, "with changes")
				}
			}
		}
	}
	return version() + " (" + strings.Join(about, ", ") + ")"
}

func serverCommand() *cobra.Command {
	return nodeCommand(func() (*faultinject.Faults, error) { return nil, nil })
}

// nodeCommand runs a node, with faults if there are to be some.
func nodeCommand(with func() (*faultinject.Faults, error)) *cobra.Command {
	var file string
	var check bool
	var set []string
	c := &cobra.Command{Use: "server", Short: "Run a node", Args: cobra.NoArgs, Long: serverHelp()}
	c.Flags().StringVar(&file, "config", os.Getenv("TROUPE_CONFIG"), "troupe.yaml, or a server.properties of Kafka, to read")
	c.Flags().BoolVar(&check, "check-config", false, "say everything that is wrong (exit code 2) or print the effective configuration, and stop")
	c.Flags().StringArrayVar(&set, "set", nil, "name=value, for any of Kafka's broker settings")
	for _, s := range config.Settings {
		c.Flags().String(s.Flag(), s.Default, s.Doc)
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		flags := map[string]string{}
		for _, s := range config.Settings {
			if f := c.Flags().Lookup(s.Flag()); f.Changed {
				flags[s.Name] = f.Value.String()
			}
		}
		cfg, err := config.Load(config.Sources{File: file, Environ: os.Environ(), Flags: flags, Set: set, Catalog: catalog})
		if err == nil {
			err = checkSecurity(cfg)
		}
		if err != nil {
			return fmt.Errorf("the configuration is wrong:\n%w", err)
		}
		if check {
			for _, w := range cfg.Warnings {
				fmt.Fprintln(c.ErrOrStderr(), "warning:", w)
			}
			fmt.Fprint(c.OutOrStdout(), cfg)
			return nil
		}
		f, err := with()
		if err != nil {
			return err
		}
		return serve(c.Context(), cfg, f)
	}
	return c
}

// catalog holds Kafka's settings against the table that the broker itself uses.
var catalog = config.Catalog{
	HasClusterState: badger.Exists,
	Known:           func(name string) bool { return configdef.Broker(name) != nil },
	Unused: func(name string) bool {
		c := configdef.Broker(name)
		_, ours := config.Find(name)
		return c != nil && c.Unused && !ours
	},
	Secret: func(name string) bool {
		c := configdef.Broker(name)
		return c != nil && c.Secret()
	},
	Validate: func(name, value string) error {
		if err := configdef.CheckBroker(name, value); err != nil {
			return err
		}
		return nil
	},
}

func serverHelp() string {
	return `Runs a node. Without settings: a cluster of one, Kafka on 9092, peers on 9093 and 9095 (loopback only),
/healthz and /readyz on 9094, data in ./data. A new node wants to know who comes in by a listener that others
reach, or to be told that it is meant to be open (security.insecure). Every setting is a key of troupe.yaml, a flag, and a variable
(node.id: TROUPE_NODE_ID); a flag wins over a variable, a variable over the file.
SIGTERM, SIGINT or SIGHUP hands leaderships over and stops; a second one stops at once, exit code 1.
Started under nohup it goes on after SIGHUP.`
}
