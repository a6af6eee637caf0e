package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/broker/faultinject"
	"github.com/troupe-mq/troupe/actors/telemetry"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/commands"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/docgen"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/objstore"
)

func rootCommand() *cobra.Command {
	c := commandTree()
	commands.ExplainArgumentCounts(c)
	commands.AddFlagAliases(c)
	normalizeFlags(c)
	return c
}

// commandTree returns the root command with all subcommands and their documented flags.
func commandTree() *cobra.Command {
	c := &cobra.Command{
		Use: "troupe",
		Short: "A Kafka-compatible broker that replicates each partition with Raft and acknowledges " +
			"writes after a quorum has synced them",
		Example: `  troupe dev                           # run a local three-node cluster
  troupe produce greetings hello       # produce a message
  troupe consume greetings --exit      # consume it
  troupe server --listeners PLAINTEXT://localhost:9092   # run a single local node with data in ./data
  troupe server --config troupe.yaml   # run a cluster member`,
		Version:       versionLine(),
		SilenceUsage:  true,
		SilenceErrors: true,
	}

	c.AddGroup(
		&cobra.Group{ID: "run", Title: "Run a cluster:"},
		&cobra.Group{ID: "operate", Title: "Manage a Troupe cluster:"},
		&cobra.Group{ID: "use", Title: "Use any Kafka-compatible cluster:"},
		&cobra.Group{
			ID:    "scripts",
			Title: "Kafka script equivalents (also available through symlinks such as kafka-topics.sh):",
		},
	)

	addToGroup(c, "run", devCommand(), serverCommand())
	addToGroup(c, "operate", clusterCommand(), storageCommand(), tlsCommand(), selfTestCommand(), bundleCommand())
	addToGroup(c, "operate", backupCommand(), mirrorCommand(), salvageCommand())
	for _, sub := range commands.All(version(), fetchClusterStatus) {
		switch sub.Name() {
		case "topic":
			sub = addReplicaCommands(sub)
		case "explain":
			sub = addSlowCommand(sub)
			sub.AddCommand(uploadsCommand())
		case "config":
			sub.AddCommand(importCommand())
		}
		addToGroup(c, "use", sub)
	}
	addToGroup(c, "scripts", kafkatools.Commands(version())...)

	c.AddCommand(&cobra.Command{
		Use: "version", Short: "Print the version", Args: cobra.NoArgs,
		Run: func(c *cobra.Command, _ []string) { fmt.Fprintln(c.OutOrStdout(), versionLine()) },
	})
	c.AddCommand(docgen.TreeCommand(), docgen.ManCommand(version()), kubernetesCommand())
	c.SetFlagErrorFunc(suggestFlag)
	return c
}

// addToGroup adds commands to root under the given help heading.
func addToGroup(root *cobra.Command, id string, all ...*cobra.Command) {
	for _, c := range all {
		c.GroupID = id
		root.AddCommand(c)
	}
}

func serverCommand() *cobra.Command {
	return nodeCommand(func() (*faultinject.Faults, error) { return nil, nil })
}

// nodeCommand returns a command that runs a node. newFaults returns the fault injector, or nil to
// disable fault injection.
func nodeCommand(newFaults func() (*faultinject.Faults, error)) *cobra.Command {
	var file, address string
	var check, upgrade, kafkaImage bool
	var set, overrides []string
	c := &cobra.Command{Use: "server", Short: "Run a node", Args: cobra.NoArgs, Long: serverHelp()}

	c.Flags().StringVar(&file, "config", os.Getenv("TROUPE_CONFIG"),
		"path to troupe.yaml or a Kafka server.properties file")
	c.Flags().BoolVar(&check, "check-config", false,
		"validate and print the effective configuration, then exit (code 78 if invalid)")
	c.Flags().BoolVar(&upgrade, "check-upgrade", false,
		"check the configuration and whether this binary can join the running cluster, then exit")
	c.Flags().StringVar(&address, "address", "",
		"with --check-upgrade, HTTP address of a running node (default: this node's http.listen)")
	c.MarkFlagsMutuallyExclusive("check-config", "check-upgrade")
	c.Flags().BoolVar(&kafkaImage, "kafka-image", false,
		"use the KAFKA_* variables, files and defaults of Kafka's container images")
	c.Flags().StringArrayVar(&set, "set", nil, "broker setting, as name=value")
	c.Flags().StringArrayVar(&overrides, "override", nil,
		"with --kafka-image, name=value that replaces a Kafka setting, as in kafka-server-start")
	var startup startupFile
	startup.AddFlags(c)
	for _, s := range config.Settings {
		c.Flags().String(s.Flag(), s.Default, s.Doc)
	}

	c.RunE = func(c *cobra.Command, _ []string) error {
		// `troupe cluster join` accepts --address, like every command of its group.
		if address != "" && !upgrade && c.Name() == "server" {
			return errors.New("flag --address requires --check-upgrade; to set the node's own address, use --listeners")
		}

		flags := map[string]string{}
		for _, s := range config.Settings {
			if f := c.Flags().Lookup(s.Flag()); f.Changed {
				flags[s.Name] = f.Value.String()
			}
		}

		cfg, err := config.Load(config.Sources{
			File: file, Environ: os.Environ(), Flags: flags, Set: set, Catalog: catalog,
			KafkaImage: currentKafkaImage(kafkaImage), Overrides: overrides,
		})
		if err != nil {
			return invalidConfiguration(err)
		}

		warnings := io.Discard // A starting node logs the same warnings.
		if check || upgrade {
			warnings = c.ErrOrStderr()
		}
		listeners, err := checkSecurity(cfg, warnings)
		err = errors.Join(err, checkObjectStoreURLs(cfg), startup.Check())
		if check || upgrade {
			err = errors.Join(err, checkDataFormat(cfg), telemetry.CheckCollectorFiles(telemetryOptions(cfg)))
			printConfigWarnings(warnings, cfg)
		}

		switch {
		case upgrade:
			return checkUpgrade(c, cfg, address, listeners, err)
		case err != nil:
			return invalidConfiguration(err)
		case check:
			fmt.Fprint(c.OutOrStdout(), cfg)
			return nil
		}

		faults, err := newFaults()
		if err != nil {
			return err
		}
		if err := serve(c.Context(), cfg, faults, &startup); err != nil {
			return serveError{err}
		}
		return nil
	}
	return c
}

// invalidConfiguration adds a heading to the errors of the startup checks. It returns nil for nil.
func invalidConfiguration(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("invalid configuration:\n%w", err)
}

func printConfigWarnings(out io.Writer, c *config.Config) {
	for _, w := range c.Warnings {
		fmt.Fprintln(out, "warning:", w)
	}
	if len(c.Harmless) > 0 {
		fmt.Fprintln(out, "ignoring settings that Troupe does not need:", strings.Join(c.Harmless, ", "))
	}
}

// checkDataFormat returns an error if this build could not open the node's data directory. A starting
// node reports the same error.
func checkDataFormat(c *config.Config) error {
	if err := badger.CheckFormat(filepath.Join(c.DataDir, "store")); errors.Is(err, storage.ErrUnsupportedFormat) {
		return fmt.Errorf("data.dir: %w", err)
	}
	return nil
}

// checkObjectStoreURLs returns an error if this build does not support a configured object store.
func checkObjectStoreURLs(c *config.Config) error {
	for _, name := range []string{"object.store.url", "backup.source.url"} {
		if url := c.Kafka[name]; url != "" {
			if _, err := objstore.ParseURL(url); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

// catalog validates Kafka settings against the broker's own definitions.
var catalog = config.Catalog{
	HasClusterState: func(dir string) bool { return badger.HasClusterState(filepath.Join(dir, "store")) },
	Known:           func(name string) bool { return configdef.Broker(name) != nil },
	Unused: func(name string) bool {
		c := configdef.Broker(name)
		_, native := config.Find(name)
		return c != nil && c.Support == configdef.NotApplicable && !native
	},
	Validate: func(name, value string) error {
		if err := configdef.CheckBroker(name, value); err != nil {
			return err
		}
		return nil
	},
}

func serverHelp() string {
	return `Run a node. The defaults are a single-node cluster with Kafka on port 9092, peer listeners on 9093 and 9095 (loopback
only), HTTP on 9094 and data in ./data. A node with a new or secured data directory fails to start if an externally
reachable listener has no authentication, unless security.insecure is true.

If a client listener uses a default peer or HTTP port, that endpoint moves to the first unassigned port from the first
listener's port + 4. Ports in the peers setting never move.

Each setting is available as a flag, an environment variable (TROUPE_NODE_ID for node.id) and a troupe.yaml key,
in that order of precedence.

On SIGTERM, SIGINT or SIGHUP, the node transfers leadership and shuts down. A second signal forces an immediate exit
with code 1. SIGHUP is ignored under nohup and in a systemd service of Type=notify.`
}
