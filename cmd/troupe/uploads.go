package main

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/explain"
	"github.com/troupe-mq/troupe/protocol/adminapi"
)

// uploadsCommand returns `troupe explain uploads`, which uses the admin API.
func uploadsCommand() *cobra.Command {
	a := &adminClient{}
	c := &cobra.Command{
		Use: "uploads", Short: "Diagnose stalled tiered storage and backup uploads", Args: cobra.NoArgs,
		Long: "Show failing object store operations on all nodes, and cluster problems that can delay uploads.",
		RunE: func(c *cobra.Command, _ []string) error {
			format, err := cli.OutputFormat(c)
			if err != nil {
				return err
			}

			var status adminapi.ClusterStatus
			if err := a.requestJSON(c.Context(), http.MethodGet, "/admin/status", nil, &status); err != nil {
				return err
			}
			return explainUploads(status).Print(cli.NewPrinter(c, format))
		},
	}
	a.addFlags(c)
	return c
}

func explainUploads(status adminapi.ClusterStatus) *explain.Explanation {
	e := &explain.Explanation{
		Subject: "object storage",
		Summary: "reports no failing operation. Records wait for a full segment, segment.ms or local retention; " +
			"remote.copy.lag.ms and remote.log.manager.copy.max.bytes.per.second can delay them further",
	}

	failing := 0
	for _, p := range status.Problems {
		if clusterhealth.Kind(p.Kind).ConcernsObjectStore() {
			failing++
			e.Summary = fmt.Sprintf("is stalled (failing operations: %d)", failing)
		}
	}

	for _, f := range explain.CausesOf(status.Findings) {
		switch f.Code {
		case diagnosis.OpenTransaction, diagnosis.HangingTransaction:
			f.Evidence = append(f.Evidence, "in a tiered topic, uploads stop at the first open transaction")
			e.Causes = append(e.Causes, f)
		case diagnosis.NoLeader, diagnosis.PartitionOffline, diagnosis.QuorumLost, diagnosis.QuorumUnreachable,
			diagnosis.Code(clusterhealth.NodeUnresponsive):
			e.Causes = append(e.Causes, f)
		default:
			if clusterhealth.Kind(f.Code).ConcernsObjectStore() {
				e.Causes = append(e.Causes, f)
			}
		}
	}
	return e
}
