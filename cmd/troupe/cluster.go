package main

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"
)

func clusterCommand() *cobra.Command {
	a := &adminClient{}
	c := &cobra.Command{
		Use:   "cluster",
		Short: "Inspect and manage a running cluster",
		Long: `Inspect and manage a running cluster through the HTTP admin API of any node.
The commands use the addresses and credentials of your profile (see "troupe profile --help"). Remote logins require
an https:// address in http.listen. On a node's machine, root and the node's user need no credentials.`,
	}

	a.addFlags(c)
	a.addConnectionFlags(c)
	c.AddCommand(statusCommand(a), readyCommand(a), maintenanceCommand(a), canRestartCommand(a), recoverCommand(a),
		joinCommand(), decommissionCommand(a), replaceCommand(a), movesCommand(a), pinsCommand(a), unpinCommand(a),
		connectionsCommand(a))
	return c
}

func statusCommand(a *adminClient) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use: "status", Short: "Show cluster health, nodes, leader counts and current problems", Args: cobra.NoArgs,
		Long: `Show cluster health. Exit with code 1 if the cluster is not healthy.
Also warn about advertised Kafka addresses that do not respond to this machine. They do not affect the exit code.`,
		RunE: func(c *cobra.Command, _ []string) error {
			status, err := a.fetchStatus(c.Context())
			if err != nil {
				return err
			}

			unreachable := findUnreachableAddresses(c.Context(), status.Nodes, listenerProbeTimeout)
			if !asJSON {
				printStatus(c.OutOrStdout(), status.ClusterStatus)
				printUnreachableAddresses(c.OutOrStdout(), unreachable)
			} else if err := printStatusJSON(c.OutOrStdout(), status.raw, unreachable); err != nil {
				return runtimeError{err}
			}

			if !status.Healthy {
				return runtimeError{errors.New("the cluster is not healthy")}
			}
			return nil
		},
	}
	addFormatFlags(c, &asJSON)
	return c
}

func maintenanceCommand(a *adminClient) *cobra.Command {
	return &cobra.Command{
		Use: "maintenance on|off NODE", Short: "Enable or disable maintenance mode, which moves leadership off a node",
		Long: `Enable or disable maintenance mode. A node in maintenance transfers all partition leadership to other nodes, but its
replicas continue to replicate and vote. The mode persists across restarts. Check progress with "troupe cluster status".`,
		Args: cobra.ExactArgs(2), ValidArgs: []string{"on", "off"},
		RunE: func(c *cobra.Command, args []string) error {
			if args[0] != "on" && args[0] != "off" {
				return fmt.Errorf("expected on or off, got %q", args[0])
			}

			on := args[0] == "on"
			q := url.Values{"node": {args[1]}, "on": {fmt.Sprint(on)}}
			if err := a.requestJSON(c.Context(), http.MethodPost, "/admin/maintenance", q, &struct{}{}); err != nil {
				return err
			}

			if on {
				fmt.Fprintf(c.OutOrStdout(), "node %s is in maintenance: transferring leadership to other nodes\n",
					args[1])
			} else {
				fmt.Fprintf(c.OutOrStdout(),
					"node %s is active: it will regain preferred leadership shortly after it is up and in sync\n",
					args[1])
			}
			return nil
		},
	}
}
