package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/salvage"
)

// salvageFlags holds the flags of `troupe salvage`.
type salvageFlags struct {
	dir, to     string
	acceptStale bool
	approval    dataLossApproval
	export      salvage.ExportOptions
}

func salvageCommand() *cobra.Command {
	var f salvageFlags
	c := &cobra.Command{
		Use:   "salvage",
		Short: "Copy the intact records of a corrupt data directory to a new directory",
		Long: `Read the data directory of a stopped node without changing it, list the losses, and write a new directory in
which all records have their original offsets. Use this command for data that has no other copy. A corrupt replica
that has peers is left out, so that they rebuild it.

Skipping lost records requires your confirmation. If a lost write could have deleted data or revoked access, the
command also requires --accept-stale-state. Transactions with an unknown outcome are dropped and listed.

--export instead prints a topic's intact records in the JSON format of troupe consume, also for a replica that has
peers or is on a retired disk. It lists the losses on standard error.`,
		Example: `  troupe salvage --dir ./data --dry-run                # list the losses
  troupe salvage --dir ./data --to ./salvaged          # prompt before skipping lost records
  troupe salvage --dir ./data --to ./salvaged --accept-data-loss
  troupe salvage --dir ./data/store.quarantined-1 --to ./salvaged
  troupe salvage --dir ./data --export orders --partition 0 > orders-0.json`,
		Args: cobra.NoArgs,
	}

	c.Flags().StringVar(&f.dir, "dir", "data", "data directory of a stopped node, or a quarantined or displaced store")
	c.Flags().StringVar(&f.to, "to", "", "new data directory; must be empty or not exist")
	c.Flags().BoolVar(&f.acceptStale, "accept-stale-state", false,
		"continue although deleted data or revoked access may be restored")
	f.approval.addFlags(c)
	c.Flags().StringVar(&f.export.Topic, "export", "", "print the intact records of this `topic`")
	c.Flags().Int32SliceVar(&f.export.Partitions, "partition", nil, "partitions to export (default: all on this disk)")
	c.Flags().BoolVar(&f.export.ReadCommitted, "read-committed", true,
		"export no records of aborted transactions, or of those with an unknown outcome")
	c.MarkFlagsMutuallyExclusive("export", "to")
	c.MarkFlagsMutuallyExclusive("export", "dry-run")

	c.RunE = func(c *cobra.Command, _ []string) error {
		run := f.run
		switch {
		case f.export.Topic != "":
			run = f.runExport
		case c.Flags().Changed("partition") || c.Flags().Changed("read-committed"):
			return errors.New("--partition and --read-committed require --export")
		case f.to == "" && !f.approval.DryRun():
			return errors.New("specify the new data directory with --to, list the losses with --dry-run, " +
				"or print a topic with --export")
		}

		if err := run(c); err != nil {
			return runtimeError{err}
		}
		return nil
	}
	return c
}

func (f *salvageFlags) runExport(c *cobra.Command) error {
	out := bufio.NewWriter(c.OutOrStdout())
	var line []byte
	source := salvage.Options{Dir: f.dir, Progress: c.ErrOrStderr()}
	report, err := salvage.Export(source, f.export, func(r *kgo.Record) (err error) {
		if line, err = records.AppendJSON(line[:0], r); err == nil {
			_, err = out.Write(line)
		}
		return err
	})
	if err := cmp.Or(err, out.Flush()); err != nil {
		return err
	}

	fmt.Fprint(c.ErrOrStderr(), report)
	return nil
}

func (f *salvageFlags) run(c *cobra.Command) error {
	plan, err := salvage.NewPlan(salvage.Options{
		Dir: f.dir, To: f.to, DryRun: f.approval.DryRun(), Progress: c.ErrOrStderr(),
	})
	if err != nil {
		return err
	}
	defer plan.Close()

	fmt.Fprint(c.OutOrStdout(), plan.Report())
	if len(plan.StaleState) > 0 && !f.acceptStale && !f.approval.DryRun() {
		return errors.New("nothing was copied, because deleted data or revoked access may be restored: " +
			"review the list above and rerun with --accept-stale-state")
	}

	f.approval.AutoApprove() // A copy without losses destroys nothing.
	apply, err := f.approval.confirm(c, len(plan.Losses) > 0, "To skip the lost records, type %q")
	if !apply {
		return err
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	context.AfterFunc(ctx, stop) // A second signal ends a write that is waiting for disk space.
	if err := plan.Write(ctx); err != nil {
		return err
	}
	fmt.Fprintf(c.OutOrStdout(), "\nWrote and verified %s. %s\n", f.to, plan.NextStep(f.dir))
	return nil
}
