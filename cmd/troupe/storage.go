package main

import (
	"context"
	"io"
	"net/http"
	"os/signal"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/storagecmd"
)

func storageCommand() *cobra.Command {
	c := &cobra.Command{Use: "storage", Short: "Verify node storage and prepare copied data directories"}
	c.AddCommand(verifyCommand(), markRestoredCommand(), unmarkCloneCommand())
	return c
}

func verifyCommand() *cobra.Command {
	var dir string
	var node adminClient
	c := &cobra.Command{
		Use:   "verify",
		Short: "Check all of a node's stored data for corruption",
		Long: `Verify the length and checksum of every log entry and checkpoint, and check that the store has not lost transactions.
Print the result for each replica. Exit with code 0 if the data is intact and 1 otherwise.

Use --dir for a stopped node or --address for a running node. The data directory is never modified.
Offline verification copies a few MiB to TMPDIR.`,
		Example: "  troupe storage verify --dir ./data\n  troupe storage verify --address 127.0.0.1:9094   # a running node's http.listen, on its own machine",
		Args:    cobra.NoArgs,
	}

	c.Flags().StringVar(&dir, "dir", "data", "data directory of a stopped node")
	c.Flags().StringVar(&node.address, "address", "", "HTTP address (http.listen) of a running node")
	node.addCAFlag(c.Flags())
	node.addConnectionFlags(c)
	onlineFlags := []string{"address", "profile", "brokers", "bootstrap-server"}
	for _, name := range onlineFlags {
		c.MarkFlagsMutuallyExclusive("dir", name)
	}

	c.RunE = func(c *cobra.Command, _ []string) error {
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
		defer stop()

		r := &storagecmd.Report{Out: c.OutOrStdout(), Progress: c.ErrOrStderr()}
		var err error
		if slices.ContainsFunc(onlineFlags, c.Flags().Changed) {
			err = verifyOnline(ctx, &node, r)
		} else {
			err = storagecmd.VerifyOffline(ctx, dir, r)
		}
		if err != nil {
			return runtimeError{err}
		}
		return nil
	}
	return c
}

// verifyOnline requests verification from a running node and reports the results.
func verifyOnline(ctx context.Context, node *adminClient, r *storagecmd.Report) error {
	resp, err := node.requestStream(ctx, http.MethodGet, "/debug/storage", nil)
	if err != nil {
		return err
	}
	defer resp.Close()
	return storagecmd.ReadOnlineResults(resp, r)
}

func markRestoredCommand() *cobra.Command {
	return markCommand(storagecmd.MarkRestored, &cobra.Command{
		Use:   "mark-restored",
		Short: "Mark a data directory as restored from a full-cluster backup",
		Long: `Mark a stopped node's data directory as restored from a backup of the whole cluster. Without the mark, the nodes detect
that their disks were rolled back and reject the data. Run this command for every node before you start any node.
Records acknowledged after the earliest disk backup may be lost.

Do not use this command if you restored only some nodes. Those nodes are rebuilt from their peers.`,
		Example: "  troupe storage mark-restored --dir ./data",
	})
}

func unmarkCloneCommand() *cobra.Command {
	return markCommand(storagecmd.UnmarkClone, &cobra.Command{
		Use:   "unmark-clone",
		Short: "Let a node start on a data directory that was rejected as a clone",
		Long: `Remove the mark that a node leaves in its data directory when the cluster rejects it as a copy of a
running member. No data is changed.

First stop the other process permanently. Prefer its directory if it still exists, because this copy lacks
later writes.`,
		Example: "  troupe storage unmark-clone --dir ./data",
	})
}

// markCommand completes a command that changes a mark in the data directory of a stopped node.
func markCommand(change func(dir string, out io.Writer) error, c *cobra.Command) *cobra.Command {
	dir := c.Flags().String("dir", "data", "data directory of a stopped node")
	c.Args = cobra.NoArgs
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := change(*dir, c.OutOrStdout()); err != nil {
			return runtimeError{err}
		}
		return nil
	}
	return c
}
