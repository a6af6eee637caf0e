package mirrors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/migration"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/backoff"
	"github.com/troupe-mq/troupe/protocol/textfile"
)

func (e *Env) promoteCommand() *cobra.Command {
	var approval cli.Approval
	var o mirror.PromoteOptions
	var quiet, wait time.Duration
	c := &cobra.Command{
		Use: "promote NAME", Short: "Cut over without data loss and make the topics writable", Args: cobra.ExactArgs(1),
		Long: `Confirm that the source's producers and consumers have stopped and that all records are copied. Then
synchronize the group offsets, compare both clusters and permanently make the topics writable. Any
difference that an application could observe blocks the promotion until you resolve or accept it. If the
command is interrupted, run it again.`,
		Example: `  troupe mirror promote old --dry-run
  troupe mirror promote old --topics 'billing\..*' --yes
  troupe mirror promote old --accept missing-history --yes`,
		RunE: e.action(func(ctx context.Context, p *cli.Printer, name string) error {
			o.DryRun = approval.PlanOnly()
			o.QuietMS = quiet.Milliseconds()

			deadline := time.Now().Add(wait)
			status, err := e.Admin.Promote(ctx, name, o)
			shouldWait := func() bool {
				mayUnblock := len(status.Blockers) > 0 && canClear(status.Differences)
				return mayUnblock && !o.DryRun && time.Now().Before(deadline)
			}
			for err == nil && shouldWait() {
				p.Notef("waiting: %s", cli.Sanitize(status.Blockers[0]))
				if err := backoff.Sleep(ctx, time.Second); err != nil {
					return err
				}
				status, err = e.Admin.Promote(ctx, name, o)
			}

			if err == nil {
				err = printStatus(p, status)
			}
			switch {
			case err != nil:
				return err
			case len(status.Blockers) > 0:
				return blockingError("nothing was promoted", status.Differences)
			case o.DryRun:
				p.Notef("%s ready for promotion", diagnosis.Count(len(status.Topics), "topic")+
					cli.IfElse(len(status.Topics) == 1, " is", " are"))
				return approval.FinishPlan()
			case status.Lag > 0:
				return fmt.Errorf("the topics are promoted, but the mirror did not copy %s: stop the source's "+
					"producers and recover the records from END onward", diagnosis.Count(status.Lag, "source offset"))
			}
			return nil
		}),
	}

	approval.AddFlags(c)
	c.Flags().Lookup("dry-run").Usage = "check for blockers without promoting; exit with code 1 if any exist"
	c.Flags().DurationVar(&quiet, "quiet-period", 2*time.Second,
		"time for which the source must receive no writes, from 500ms to 15s")
	c.Flags().DurationVar(&wait, "wait", time.Minute, "maximum time to wait for blockers to clear")
	addTopicsFlag(c, &o.Topics)
	addAcceptFlag(c, &o.Accept)
	return c
}

func addTopicsFlag(c *cobra.Command, pattern *string) {
	c.Flags().StringVar(pattern, "topics", "",
		"regular expression for the topics to make writable; the mirror continues to copy the others")
}

// FailoverCommand returns `troupe mirror failover`. confirm reports whether to apply the printed
// plan.
func (e *Env) FailoverCommand(confirm func(*cobra.Command) (bool, error)) *cobra.Command {
	c := &cobra.Command{
		Use: "failover NAME", Short: "Make the topics writable without the source, which can lose data",
		Long: `Permanently make the topics of the mirror writable, even if the source is down. Records that were not
copied are lost, and open transactions are aborted. Each topic becomes writable once all of its
partitions have a leader. The result lists each partition's first missing offset (END) and each aborted
transaction. If the command is interrupted, run it again.`,
		Args: cobra.ExactArgs(1),
	}

	var topics string
	addTopicsFlag(c, &topics)
	c.RunE = e.action(func(ctx context.Context, p *cli.Printer, name string) error {
		selected, err := source.NewFilter(topics)
		if err != nil {
			return err
		}

		status, err := e.Admin.Status(ctx, name)
		if err != nil {
			return err
		}
		status = status.Filter(selected)
		if topics != "" && len(status.Partitions) == 0 {
			return fmt.Errorf("no topic of mirror %q matches %q", name, topics)
		}

		var open int64
		for _, part := range status.Partitions {
			open += part.Transactions
		}
		offsets := "at least " + diagnosis.Count(status.Lag, "offset")
		if status.LagUnknown > 0 {
			offsets = fmt.Sprintf("an unknown number of offsets in %s, %s elsewhere",
				diagnosis.Count(status.LagUnknown, "partition"), offsets)
		}
		p.Notef("possible loss: %s, all writes of the last %.1f seconds, and %s "+
			"(counted per partition)", offsets, status.LagSeconds, diagnosis.Count(open, "open transaction"))

		apply, err := confirm(c)
		if apply {
			status, err = e.Admin.Promote(ctx, name, mirror.PromoteOptions{Force: true, Topics: topics})
		}
		if err != nil {
			return err
		}

		p.Notef("source records from END onward are not in this cluster; SOURCE-END is the last known source offset")
		return printStatus(p, status)
	})
	return c
}

func (e *Env) reverseCommand() *cobra.Command {
	return e.withFailback(&migration.Failback{}, &cobra.Command{
		Use: "reverse NAME", Short: "Make the former source a mirror after a planned cutover",
		Long: `Run this command on the former source, which must be a Troupe cluster. The source flags select the
promoted cluster. The local topics become read-only and continue from their log end. The command fails
if they changed after the cutover.`,
	})
}

func (e *Env) failbackCommand() *cobra.Command {
	var f migration.Failback
	c := e.withFailback(&f, &cobra.Command{
		Use: "failback NAME", Short: "Save and delete divergent records, and make the former source a mirror",
		Long: `Run this command on the former source, which must be a Troupe cluster. The source flags select the
promoted cluster. The local topics become read-only. For each topic that has diverged, the command saves
the divergent records, deletes the local topic and copies it again. If the command is interrupted, run
it again.`,
	})
	c.Flags().StringVar(&f.SaveDir, "save-to", "", "directory for the divergent records, as JSON lines")
	_ = c.MarkFlagRequired("save-to") // The flag exists.
	return c
}

// withFailback adds the flags and action that reverse and failback share.
func (e *Env) withFailback(f *migration.Failback, c *cobra.Command) *cobra.Command {
	var flags cli.SourceFlags
	var approval cli.Approval
	var report string
	var acls bool

	flags.AddFlags(c)
	c.Flags().BoolVar(&acls, "acls", false,
		"add the source's ACLs; if it has any, specify true or false, unless the promoted mirror used --acls")
	approval.AddFlags(c)
	c.Flags().StringVar(&report, "cutover", "", "file with the JSON status of the promoted mirror")
	_ = c.MarkFlagRequired("cutover") // The flag exists.
	c.Args = cobra.ExactArgs(1)

	c.RunE = e.action(func(ctx context.Context, p *cli.Printer, name string) error {
		text, err := textfile.ReadFile(report)
		if err == nil {
			err = json.Unmarshal(text, &f.Cutover)
		}
		if err != nil {
			return fmt.Errorf("read the cutover report: %w", err)
		}
		if f.Primary, err = flags.Resolve(); err != nil {
			return err
		}

		local, err := e.Tool.Dial(ctx)
		if err != nil {
			return err
		}
		defer local.Close()

		if c.Flags().Changed("acls") {
			f.ACLs = &acls
		}
		f.Warn = warnTo(p)
		f.OnProgress = stepPrinter(p)
		f.Name = name
		f.Admin = e.Admin
		f.Local = source.Client{Client: local}
		switch registry, err := flags.BuiltInRegistry(ctx, e.Tool); {
		case err == nil:
			defer registry.Close()
			f.Registry = registry.Client
		case !errors.Is(err, cli.ErrNoRegistry):
			return err
		}

		r, err := f.Plan(ctx)
		switch {
		case err != nil:
			return err
		case len(r.Diverged) > 0 && f.SaveDir == "":
			err = migration.ErrDiverged
		case approval.PlanOnly():
			p.Notef("the topics would become read-only, and each divergent topic would be deleted and copied again")
			err = approval.FinishPlan()
		default:
			if r, err = f.Run(ctx); err == nil {
				p.Notef("mirror %s is running; %s had diverged", name, diagnosis.Count(len(r.Diverged), "partition"))
			}
		}

		if len(r.Skipped) > 0 {
			p.Notef("skipped topics remain unchanged and are not mirrored; save their records before you delete them")
		}
		return errors.Join(p.PrintSections(r, "", cli.Section{Name: "diverged", Rows: r.Diverged},
			cli.Section{Name: "deleted-offsets", Rows: r.Offsets}, cli.Section{Name: "skipped", Rows: r.Skipped},
			cli.Section{Name: "schemas", Rows: r.Schemas}), err)
	})
	return c
}
