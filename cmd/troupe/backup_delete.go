package main

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/protocol/timetext"
)

func backupDeleteCommand(a *adminClient) *cobra.Command {
	var approval dataLossApproval
	var before timeFlag
	var all bool
	c := &cobra.Command{
		Use: "delete (POINT... | --before TIME | --all)", Short: "Delete restore points of this cluster",
		Long: `Delete restore points, and the backup objects that no other point needs. Tiered segments that only these
points retained are deleted in the background. If no remaining point contains a topic, the command requires
a confirmation or --accept-data-loss.`,
		Example: `  troupe backup delete 0000000042-20270131T090000.000Z-0123abcd --yes
  troupe backup delete --before 30d --dry-run`,
		RunE: func(c *cobra.Command, ids []string) error {
			if err := timetext.CheckDeletion(before.time, time.Now()); err != nil {
				return fmt.Errorf("--before: %w; to delete all restore points, use --all", err)
			}

			q := url.Values{"point": ids, "all": {strconv.FormatBool(all)}, "dry-run": {"true"}}
			q.Set("before", before.String())
			p := cli.NewPrinter(c, "text")
			plan, err := requestBackupDeletion(c, a, p, q)
			if err != nil {
				return err
			}
			before.note(p)
			printBackupDeletion(p, plan)

			losesLastCopy := len(plan.LastCopies) > 0
			apply, err := approval.confirm(c, losesLastCopy, "These topics will have no backup. Type %q to continue")
			if !apply {
				printBackupWarnings(p, plan)
				return err
			}

			if len(ids) == 0 { // Exclude the points that were created after the plan.
				var latest int64 = 1
				for _, x := range plan.Deleted {
					latest = max(latest, x.TimeMS)
				}
				q = url.Values{"before": {time.UnixMilli(latest).UTC().Format(time.RFC3339Nano)}}
			}
			q.Del("dry-run")
			q.Set("accept-data-loss", strconv.FormatBool(losesLastCopy || approval.accepted))

			result, err := requestBackupDeletion(c, a, p, q)
			if err != nil {
				return err
			}

			fmt.Fprintf(p.Out, "deleted restore points: %d\n", len(result.Deleted))
			printBackupWarnings(p, result)
			return nil
		},
	}

	c.Flags().Var(&before, "before", "delete the points from this time or earlier"+timeFlagUsage)
	c.Flags().BoolVar(&all, "all", false, "delete all restore points of this cluster")
	approval.addFlags(c)
	return c
}

func requestBackupDeletion(
	c *cobra.Command, a *adminClient, p *cli.Printer, q url.Values,
) (*adminapi.BackupReport, error) {
	body, err := a.requestStream(c.Context(), http.MethodPost, "/admin/backups/delete", q)
	if err != nil {
		return nil, err
	}
	defer body.Close()

	last, err := followBackup(p, body)
	if err == nil && last.Error != "" {
		err = errors.New(cli.Sanitize(last.Error))
	}
	if err != nil {
		return nil, runtimeError{err}
	}
	return last.Report, nil
}

func printBackupDeletion(p *cli.Printer, plan *adminapi.BackupReport) {
	fmt.Fprintf(p.Out, "restore points to delete: %d\n", len(plan.Deleted))
	for _, x := range plan.Deleted {
		fmt.Fprintf(p.Out, "  %s\n", cli.Sanitize(x.ID))
	}
	for _, topic := range plan.LastCopies {
		fmt.Fprintf(p.Out, "this deletes the last copy of topic %q\n", topic)
	}
}

func printBackupWarnings(p *cli.Printer, report *adminapi.BackupReport) {
	for _, warning := range report.Warnings {
		p.Notef("warning: %s", cli.Sanitize(warning))
	}
}
