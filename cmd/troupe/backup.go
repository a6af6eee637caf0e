package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/protocol/timetext"
)

func backupCommand() *cobra.Command {
	a := &adminClient{}
	c := &cobra.Command{
		Use: "backup", Short: "Create, verify and restore backups",
		Long: `Manage the restore points in the cluster's object store (object.store.url). A restore point contains each
transaction entirely or not at all. Set backup.enable=true to create restore points continuously.
The commands use the admin API, so only the nodes need access to the bucket.`,
	}

	a.addFlags(c)
	a.addConnectionFlags(c)
	c.AddCommand(backupListCommand(a), backupCreateCommand(a), backupVerifyCommand(a), backupRestoreCommand(a))
	c.AddCommand(backupStatusCommand(a), backupDeleteCommand(a), backupCleanupCommand(a))
	return c
}

func backupListCommand(a *adminClient) *cobra.Command {
	var asJSON, fromSource bool
	var cluster string
	c := &cobra.Command{
		Use: "list", Short: "List the restore points of all clusters that use the bucket", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var list adminapi.BackupList
			q := url.Values{"from-source": {fmt.Sprint(fromSource)}}
			if err := a.requestJSON(c.Context(), http.MethodGet, "/admin/backups", q, &list); err != nil {
				return err
			}

			list.Points = slices.DeleteFunc(list.Points, func(p adminapi.RestorePoint) bool {
				return cluster != "" && p.ClusterID != cluster
			})
			if asJSON {
				return cli.NewPrinter(c, "json").PrintJSON(list)
			}
			return printBackupList(cli.NewPrinter(c, "text"), list)
		},
	}

	c.Flags().StringVar(&cluster, "cluster", "", "list only the restore points of this cluster ID")
	c.Flags().BoolVar(&fromSource, "from-source", false, fromSourceUsage)
	addFormatFlags(c, &asJSON)
	return c
}

const fromSourceUsage = "read the bucket that the nodes' backup.source.url identifies"

func printBackupList(p *cli.Printer, list adminapi.BackupList) error {
	type row struct {
		Cluster string `json:"cluster"`
		Point   string `json:"point"`
		Topics  string `json:"topics"`
		Time    string `json:"time"`
	}

	var rows []row
	for _, x := range list.Points {
		rows = append(rows, row{
			Cluster: x.ClusterID,
			Point:   x.ID,
			Topics:  ifElse(x.Partial, "partial", "complete"),
			Time:    formatPointTime(x),
		})
	}
	err := p.PrintRows(rows)

	switch s := list.Status; {
	case s == nil:
		p.Notef("this cluster is %s; its metadata leader did not report the backup status", list.ClusterID)
	case s.Error != "":
		p.Notef("this cluster is %s; its last backup failed: %s", list.ClusterID, cli.Sanitize(s.Error))
	default:
		p.Notef("this cluster is %s; continuous backup is %s", list.ClusterID, ifElse(s.Enabled, "on", "off"))
	}

	if list.Status != nil {
		printOmitted(p, list.Status.Latest, list.Status.Omitted)
	}
	for _, topic := range slices.Sorted(maps.Keys(list.Restoring)) {
		p.Notef("topic %q is unavailable until its restore from point %s finishes; if it was interrupted, repeat it",
			topic, cli.Sanitize(list.Restoring[topic]))
	}
	return err
}

func printOmitted(p *cli.Printer, point adminapi.RestorePoint, topics []adminapi.OmittedTopic) {
	for _, t := range topics {
		p.Notef("warning: point %s lacks topic %q: %s", cli.Sanitize(point.ID), t.Name, cli.Sanitize(t.Reason))
	}
}

// formatPointTime includes the milliseconds, so that --before selects the point by its printed time.
func formatPointTime(p adminapi.RestorePoint) string {
	return time.UnixMilli(p.TimeMS).UTC().Format("2006-01-02T15:04:05.000Z")
}

func backupCreateCommand(a *adminClient) *cobra.Command {
	params := pflag.NewFlagSet("", pflag.ContinueOnError)
	params.Bool("full", false, "upload all records again, for example after verification found a corrupt object")
	params.Bool("require-complete", true, "exit with code 1 if the new restore point lacks a selected topic")
	return backupOperation(a, "/admin/backups", "created", params, &cobra.Command{
		Use: "create", Short: "Create a restore point now",
		Long: `Create a restore point with all records acknowledged and transactions committed before the command.
The backup continues in the cluster if you interrupt the command.

A topic that cannot be backed up, for example because a partition is offline, is omitted. The command then
creates a partial point, names the topic and exits with code 1.`,
		Example: `  troupe backup create
  troupe backup create --require-complete=false   # exit with code 0 even if the point is partial`,
	})
}

// timeFlag is a flag for the times that timetext.Parse accepts.
type timeFlag struct {
	time  time.Time
	isSet bool
}

const timeFlagUsage = ": 2027-01-31 (00:00 UTC), 2027-01-31T09:00:00Z or an age such as 2h"

func (f *timeFlag) Type() string { return "time" }

// String returns the time in RFC 3339 format, or "" if the flag is unset.
func (f *timeFlag) String() string {
	return ifElse(f.isSet, f.time.UTC().Format(time.RFC3339Nano), "")
}

func (f *timeFlag) Set(text string) (err error) {
	f.time, err = timetext.Parse(text, time.Now())
	f.isSet = true
	return err
}

// note shows how the time was understood, if the flag is set.
func (f *timeFlag) note(p *cli.Printer) {
	if f.isSet {
		p.Notef("selecting restore points from %s or earlier", timetext.Format(f.time))
	}
}

func pointSelectorFlags(topicUsage string) *pflag.FlagSet {
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.String("cluster", "", "ID of the cluster that created the backup (default: this cluster)")
	f.String("point", "", "ID of the restore point (default: the latest that matches the other flags)")
	f.Var(new(timeFlag), "before", "use a restore point from this time or earlier"+timeFlagUsage)
	f.Var(new(singleTopicFlag), "topic", topicUsage)
	f.Bool("from-source", false, fromSourceUsage)
	return f
}

func backupVerifyCommand(a *adminClient) *cobra.Command {
	params := pointSelectorFlags("verify only this topic and the group and share offsets")
	params.String("resume-from", "", "resume an interrupted verification at this topic")
	return backupOperation(a, "/admin/backups/verify", "verified", params, &cobra.Command{
		Use: "verify", Short: "Download and check every object of a restore point",
		Long: `Download every object of a restore point, and apply the checks of a restore to its content.
Exit with code 1 if the point lacks a topic, or if any part of it is missing or invalid.`,
	})
}

func backupRestoreCommand(a *adminClient) *cobra.Command {
	params := pointSelectorFlags("restore this topic and its group and share offsets")
	params.Bool("all", false,
		"restore all topics, offsets, ACLs, quotas, users and cluster defaults; requires --cluster or --point")
	params.String("as", "", "new name for the topic")
	params.Int("replication-factor", 0, "replication factor of the restored topics (default: the original value)")
	params.StringArray("set", nil, "override a setting of the restored topics, as name=value")
	params.Bool("skip-offsets", false, "do not restore group and share offsets")
	params.Bool("skip-existing", false, "omit topics that already exist instead of failing")
	params.Bool("skip-access-control", false, "with --all: do not restore ACLs and users")
	params.String("missing-topics", "",
		`if the point lacks a topic or the offsets: "earlier" uses the latest earlier copy, and "skip" omits it`)
	params.Bool("accept-data-loss", false,
		"allow restoring topics with missing tiered objects or records older than their retention")
	params.Bool("allow-lagging-replicas", false,
		"do not wait for replicas that are down or lagging; their disks can fill up when they catch up")
	params.BoolP("yes", "y", false,
		"allow restoring records without their ACLs or schemas, and adding ACLs and users to a cluster in use")

	c := backupOperation(a, "/admin/backups/restore", "restored", params, &cobra.Command{
		Use: "restore (--topic NAME | --all)", Short: "Restore a topic or a whole cluster",
		Long: `Restore topics with their original offsets. Existing topics, users and quotas are never overwritten.
Clients cannot use the restored topics until the restore finishes. It stops if you interrupt the command;
repeat the command to resume.`,
		Example: `  troupe backup restore --topic orders   # recover a deleted topic
  troupe backup restore --topic orders --as orders-old --before 2027-01-31T09:00:00Z
  troupe backup restore --all --cluster OLD_CLUSTER_ID --dry-run
  troupe backup restore --all --cluster OLD_CLUSTER_ID --from-source   # from another bucket`,
	})

	c.MarkFlagsOneRequired("topic", "all")
	c.MarkFlagsMutuallyExclusive("topic", "all")
	c.MarkFlagsMutuallyExclusive("as", "all")
	return c
}

// backupOperation completes a command that sends the flags in params as request parameters of the
// same names.
func backupOperation(a *adminClient, path, outcome string, params *pflag.FlagSet, c *cobra.Command) *cobra.Command {
	var asJSON bool
	dryRun := params.Bool("dry-run", false, "print the plan without executing it")
	c.Flags().AddFlagSet(params)
	addFormatFlags(c, &asJSON)
	c.Args = cobra.NoArgs

	c.RunE = func(c *cobra.Command, _ []string) error {
		q := url.Values{}
		params.VisitAll(func(f *pflag.Flag) {
			if list, ok := f.Value.(pflag.SliceValue); ok {
				q[f.Name] = list.GetSlice()
			} else if f.Changed {
				q.Set(f.Name, f.Value.String())
			}
		})

		for _, name := range slices.Sorted(maps.Keys(q)) {
			if slices.Contains(q[name], "") { // An unset shell variable must not select the default.
				return fmt.Errorf("--%s must not be empty", name)
			}
		}

		body, err := a.requestStream(c.Context(), http.MethodPost, path, q)
		if err != nil {
			return err
		}
		defer body.Close()

		p := cli.NewPrinter(c, ifElse(asJSON, "json", "text"))
		if before := params.Lookup("before"); before != nil {
			before.Value.(*timeFlag).note(p)
		}
		if *dryRun {
			cli.NoteCluster(c)
		}
		last, err := followBackup(p, body)
		if err == nil {
			err = printBackupResult(p, last, ifElse(*dryRun, "", outcome))
		}
		if err != nil {
			return runtimeError{err}
		}
		return nil
	}
	return c
}

// followBackup prints progress changes and returns the last event. The node sends an event every
// second.
func followBackup(p *cli.Printer, body io.ReadCloser) (adminapi.BackupEvent, error) {
	watchdog := time.AfterFunc(defaultResponseTimeout, func() { _ = body.Close() }) // fails the pending read
	defer watchdog.Stop()

	var shown adminapi.BackupProgress
	events := json.NewDecoder(body)
	for ; ; watchdog.Reset(defaultResponseTimeout) {
		var e adminapi.BackupEvent
		if err := events.Decode(&e); err != nil {
			return e, fmt.Errorf("lost the connection before the operation finished: %w; repeat the command", err)
		}
		if e.Report != nil {
			return e, nil
		}

		if x := e.Progress; x != shown && x.Phase != "" {
			counts := fmt.Sprintf(": %d of %d partitions, %d MiB",
				x.CompletedPartitions, x.TotalPartitions, x.TransferredBytes>>20)
			p.Notef("%s%s", cli.Sanitize(x.Phase), ifElse(x.TotalPartitions > 0, counts, ""))
			shown = x
		}
	}
}

// printBackupResult prints the report and returns the operation's failure. outcome is empty for a
// dry run.
func printBackupResult(p *cli.Printer, e adminapi.BackupEvent, outcome string) error {
	report := e.Report
	var failure error
	if e.Error != "" {
		failure = errors.New(cli.Sanitize(e.Error))
	} else if len(report.Problems) > 0 {
		failure = fmt.Errorf("restore point %s is incomplete or corrupt; problems: %d",
			report.Point.ID, len(report.Problems))
	}

	printOmitted(p, report.Point, report.Omitted)
	if p.JSON {
		return errors.Join(failure, p.PrintJSON(report))
	}

	for _, problem := range report.Problems {
		fmt.Fprintln(p.Out, cli.Sanitize(problem))
	}
	printBackupWarnings(p, report)
	if failure != nil {
		return failure
	}

	if len(report.Topics) > 0 {
		if err := p.PrintRows(report.Topics); err != nil {
			return err
		}
	}
	if report.ACLs+report.Quotas+report.Credentials > 0 {
		fmt.Fprintf(p.Out, "additions: %d ACLs, %d quotas, %d SCRAM credentials\n",
			report.ACLs, report.Quotas, report.Credentials)
	}
	for _, name := range slices.Sorted(maps.Keys(report.Defaults)) {
		fmt.Fprintf(p.Out, "cluster default: %s\n", cli.Sanitize(name+"="+report.Defaults[name]))
	}

	if point := report.Point; point.ID != "" {
		fmt.Fprintf(p.Out, "%s %s %s (%s) of cluster %s\n", cmp.Or(outcome, "selected"),
			ifElse(point.Partial, "PARTIAL point", "point"), point.ID, formatPointTime(point), point.ClusterID)
	}
	if outcome == "" {
		p.Notef("dry run: nothing was changed")
	}
	return nil
}
