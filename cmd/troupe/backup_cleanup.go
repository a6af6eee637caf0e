package main

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/adminapi"
)

func backupCleanupCommand(a *adminClient) *cobra.Command {
	var (
		cluster                                  string
		keepReferenced, dryRun, accepted, asJSON bool
	)
	c := &cobra.Command{
		Use: "cleanup --cluster ID", Short: "Delete the objects of a cluster that no longer runs", Args: cobra.NoArgs,
		Long: `Permanently delete the restore points, tiered objects and holds of a former cluster, or of a former
owner ID of this cluster. A cluster that is only stopped loses its backups and its tiered records.

The command watches the cluster for up to 50 seconds, and fails if it is running or if a topic or restore point of
another cluster references its objects. It then prints a plan, prompts for confirmation and repeats the checks.
Repeat the command if it is interrupted.`,
		Example: `  troupe backup cleanup --cluster OLD_CLUSTER_ID --dry-run
  troupe backup cleanup --cluster OLD_CLUSTER_ID --keep-referenced   # retain the history of restored topics`,
	}

	f := c.Flags()
	f.StringVar(&cluster, "cluster", "", "owner ID of the former cluster")
	f.BoolVar(&keepReferenced, "keep-referenced", false,
		"retain the objects that other clusters reference instead of failing")
	f.BoolVar(&dryRun, "dry-run", false, "print the plan without executing it")
	f.BoolVar(&accepted, "accept-data-loss", false, "delete the objects without a confirmation prompt")
	addFormatFlags(c, &asJSON)
	_ = c.MarkFlagRequired("cluster") // The flag is defined above.

	c.RunE = func(c *cobra.Command, _ []string) error {
		if asJSON && !dryRun && !accepted {
			return errors.New("JSON output requires --dry-run or --accept-data-loss")
		}

		p := cli.NewPrinter(c, ifElse(asJSON, "json", "text"))
		q := url.Values{"cluster": {cluster}, "keep-referenced": {strconv.FormatBool(keepReferenced)}}
		if dryRun || !accepted {
			if err := requestCleanup(c, a, p, q, true); err != nil {
				return err
			}
			if dryRun {
				cli.NoteCluster(c)
				return nil
			}
			if err := confirmDataLoss(c, "This cannot be undone. Type %q to continue"); err != nil {
				return err
			}
		}
		return requestCleanup(c, a, p, q, false)
	}
	return c
}

// requestCleanup plans or executes a cleanup and prints the result.
func requestCleanup(c *cobra.Command, a *adminClient, p *cli.Printer, q url.Values, plan bool) error {
	q.Set("dry-run", strconv.FormatBool(plan))
	q.Set("accept-data-loss", strconv.FormatBool(!plan))
	body, err := a.requestStream(c.Context(), http.MethodPost, "/admin/backups/cleanup", q)
	if err != nil {
		return err
	}
	defer body.Close()

	last, err := followBackup(p, body)
	switch {
	case err != nil:
		return runtimeError{err}
	case last.Report.Cleanup == nil:
		return runtimeError{errors.New(cli.Sanitize(last.Error))}
	}

	printBackupWarnings(p, last.Report)
	if p.JSON {
		return p.PrintJSON(last.Report.Cleanup)
	}
	printCleanup(p, last.Report.Cleanup, plan)
	return nil
}

func printCleanup(p *cli.Printer, r *adminapi.ClusterCleanup, plan bool) {
	fmt.Fprintf(p.Out, "%s %s (%d MiB), including %s", ifElse(plan, "would delete", "deleted"),
		diagnosis.Count(r.DeletedObjects, "object"), r.DeletedBytes>>20, diagnosis.Count(r.Points, "restore point"))
	if r.Points > 0 {
		fmt.Fprintf(p.Out, " up to %s", formatPointTime(r.LatestPoint))
	}
	fmt.Fprintln(p.Out)

	if r.RetainedObjects > 0 {
		fmt.Fprintf(p.Out, "%s %s (%d MiB) for:\n", ifElse(plan, "would retain", "retained"),
			diagnosis.Count(r.RetainedObjects, "object"), r.RetainedBytes>>20)
	}
	for _, holder := range r.RetainedFor {
		fmt.Fprintln(p.Out, " ", cli.Sanitize(holder))
	}
}
