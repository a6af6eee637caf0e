package main

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/adminapi"
)

func backupStatusCommand(a *adminClient) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use: "status", Short: "Show the latest restore point and the topics that it lacks", Args: cobra.NoArgs,
		Long: `Show the state of this cluster's backups. Exit with code 1 if no restore point exists, the latest is partial
or the last backup failed.`,
		RunE: func(c *cobra.Command, _ []string) error {
			var list adminapi.BackupList
			if err := a.requestJSON(c.Context(), http.MethodGet, "/admin/backups", nil, &list); err != nil {
				return err
			}
			if err := printBackupStatus(cli.NewPrinter(c, ifElse(asJSON, "json", "text")), list); err != nil {
				return runtimeError{err}
			}
			return nil
		},
	}
	addFormatFlags(c, &asJSON)
	return c
}

// printBackupStatus prints the status, and returns an error unless the backups are complete.
func printBackupStatus(p *cli.Printer, list adminapi.BackupList) (failure error) {
	status := list.Status
	if status == nil {
		return errors.New("the metadata leader did not report the backup status: run `troupe cluster status`")
	}

	updateLatestPoint(status, list)
	switch {
	case status.Error != "":
		failure = fmt.Errorf("the last backup failed: %s", cli.Sanitize(status.Error))
	case status.Latest.ID == "":
		failure = errors.New("the cluster has no restore point: run `troupe backup create`")
	case status.Latest.Partial:
		failure = errors.New("the latest restore point is partial: resolve the cause, then run `troupe backup create`")
	}

	if p.JSON {
		return errors.Join(failure, p.PrintJSON(status))
	}

	interval := time.Duration(status.IntervalMS) * time.Millisecond
	fmt.Fprintf(p.Out, "continuous backup: %s\n", ifElse(status.Enabled, "every "+interval.String(), "off"))
	if status.Latest.ID != "" {
		age := (time.Duration(status.AgeMS) * time.Millisecond).Round(time.Second)
		fmt.Fprintf(p.Out, "latest point: %s (%s, %s old)\n",
			cli.Sanitize(status.Latest.ID), ifElse(status.Latest.Partial, "partial", "complete"), age)
		if status.Latest.ClusterID != list.ClusterID {
			fmt.Fprintf(p.Out, "created under the former owner ID %s\n", cli.Sanitize(status.Latest.ClusterID))
		}
	}

	for _, t := range status.Omitted {
		fmt.Fprintf(p.Out, "omitted topic %q: %s\n", t.Name, cli.Sanitize(t.Reason))
	}
	if status.Progress.Phase != "" {
		fmt.Fprintf(p.Out, "running: %s\n", cli.Sanitize(status.Progress.Phase))
	}
	return failure
}

// updateLatestPoint selects the latest point of the most recent owner ID that has one. A new leader
// knows no point while continuous backup is off.
func updateLatestPoint(s *adminapi.BackupStatus, list adminapi.BackupList) {
	owners := append(slices.Clip(list.FormerOwnerIDs), list.ClusterID)
	for _, x := range list.Points {
		ownerRank := slices.Index(owners, x.ClusterID)
		latestRank := slices.Index(owners, s.Latest.ClusterID)
		laterOfSameOwner := x.ClusterID == s.Latest.ClusterID && x.Sequence > s.Latest.Sequence
		if ownerRank > latestRank || laterOfSameOwner {
			s.Latest = x
			s.Omitted = nil
			s.AgeMS = time.Now().UnixMilli() - x.TimeMS
		}
	}
}
