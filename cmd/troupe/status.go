package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/monitoring/backlog"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/explain"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage"
)

// fetchClusterStatus is the explain.StatusSource of this binary.
func fetchClusterStatus(ctx context.Context, c *cobra.Command) (adminapi.ClusterStatus, error) {
	a := &adminClient{command: c, caFile: os.Getenv("TROUPE_ADMIN_CA")}
	status, err := a.fetchStatus(ctx)
	return status.ClusterStatus, err
}

// statusResponse is the response of GET /admin/status.
type statusResponse struct {
	adminapi.ClusterStatus
	raw json.RawMessage // includes the fields that only a newer node knows
}

func (a *adminClient) fetchStatus(ctx context.Context) (status statusResponse, err error) {
	body, err := a.requestBytes(ctx, http.MethodGet, "/admin/status", nil)
	if err != nil {
		return status, err
	}

	status.raw = body
	if err := json.Unmarshal(body, &status.ClusterStatus); err != nil {
		return status, runtimeError{err}
	}
	return status, nil
}

// printStatus prints a summary of cluster health.
func printStatus(out io.Writer, c adminapi.ClusterStatus) {
	state := "healthy"
	if !c.Healthy {
		state = "NOT healthy"
	}
	leader := "unknown"
	if c.MetadataLeader >= 0 {
		leader = fmt.Sprintf("node %d", c.MetadataLeader)
	}
	fmt.Fprintf(out, "cluster %s: %s; metadata leader: %s", c.ClusterID, state, leader)
	for _, name := range slices.Sorted(maps.Keys(c.Features)) {
		fmt.Fprintf(out, "; %s %d", name, c.Features[name])
	}
	fmt.Fprint(out, "\n\n")

	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NODE\tUP\tSTATE\tVERSION\tRACK\tKAFKA\tMETADATA\tLEADERS\tPREFERRED\tREPLICAS\tDISK\tFREE")
	for _, n := range c.Nodes {
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\t%s\t%s\t%d\t%d\t%d\t%s\t%s\n", n.ID, ifElse(n.Up, "yes", "NO"), n.State,
			n.Version, ifElse(n.Rack == "", "-", n.Rack),
			n.KafkaAddress, ifElse(n.MetadataVoter, "voter", "learner"), n.Leaders, n.PreferredLeaders, n.Replicas,
			formatMiB(n.DiskUsedBytes), formatMiB(n.DiskFreeBytes))
	}
	w.Flush()

	p := c.Partitions
	fmt.Fprintf(out,
		"\npartitions: %d; leaderless %d, under-replicated %d, moving %d; replicas quarantined %d, lagging %d, read-only %d\n",
		p.Total, p.Leaderless, p.UnderReplicated, p.Moving, p.QuarantinedReplicas, p.LaggingReplicas, p.ReadReplicas)
	for _, r := range c.Recoveries {
		fmt.Fprintf(out, "forced recovery on %s without nodes %v: %d Raft groups recovered without quorum, %d "+
			"partitions recreated, %d unrecoverable\n",
			time.UnixMilli(r.TimeMS).UTC().Format(time.DateTime), r.LostNodes, len(r.RecoveredPartitions),
			len(r.RecreatedPartitions), len(r.UnrecoverablePartitions))
	}
	for _, id := range c.FormerOwnerIDs {
		fmt.Fprintf(out, "object store: the owner ID is now %s; the cluster no longer owns or deletes the objects "+
			"under %s (see `troupe backup cleanup --help`)\n", c.OwnerID, id)
	}

	printUnsupportedFileSystems(out, c.Nodes)
	printRecoveringNodes(out, c.RecoveringNodes)
	explain.PrintCauses(out, explain.CausesOf(c.Findings))
	if len(c.Problems) == 0 {
		return
	}

	fmt.Fprintln(out)
	fmt.Fprintln(w, "PROBLEM\tNODE\tPARTITION\tREPLICA\tDURATION\tREASON")
	for _, row := range groupProblems(c.Problems) {
		row.print(w)
	}
	w.Flush()
}

// printStatusJSON prints the response of the admin API with the unreachable addresses. It retains
// the fields that only a newer node knows.
func printStatusJSON(out io.Writer, response json.RawMessage, unreachable []unreachableAddress) error {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(response, &fields); err != nil {
		return err
	}

	document := map[string]any{"unreachable_addresses": unreachable}
	for name, value := range fields {
		document[name] = value
	}

	encoder := json.NewEncoder(out)
	encoder.SetIndent("", "  ")
	return encoder.Encode(document)
}

// printUnsupportedFileSystems prints one line for all nodes that use such a file system, if any.
func printUnsupportedFileSystems(out io.Writer, nodes []adminapi.NodeHealth) {
	var found []string
	for _, n := range nodes {
		if n.UnsupportedFileSystem != "" {
			found = append(found, fmt.Sprintf("%s on node %d", n.UnsupportedFileSystem, n.ID))
		}
	}
	if len(found) > 0 {
		fmt.Fprintf(out, "file system: %s; only %s are supported for production\n",
			strings.Join(found, ", "), storage.SupportedFileSystems)
	}
}

// printRecoveringNodes prints the progress of the catch-ups and rebuilds, if any.
func printRecoveringNodes(out io.Writer, nodes []adminapi.RecoveringNode) {
	if len(nodes) == 0 {
		return
	}

	fmt.Fprintln(out)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "RECOVERING\tREPLICAS\tREBUILDING\tREMAINING\tRATE\tBACKLOG\tTIME-LEFT")
	for _, n := range nodes {
		rate := "-"
		if n.BytesPerSecond >= 0 {
			rate = diagnosis.Size(int64(n.BytesPerSecond)) + "/s"
		}
		timeLeft := diagnosis.Outlook(backlog.State(n.State), n.RemainingSeconds)
		fmt.Fprintf(w, "node %d\t%d\t%d\t%s\t%s\t%s\t%s\n", n.Node, n.Replicas, n.RebuildingReplicas,
			diagnosis.Size(n.RemainingBytes), rate, n.State, timeLeft)
	}
	w.Flush()
}

// problemRow holds the root causes of one kind on one node, and their effects.
type problemRow struct {
	causes, effects []adminapi.Problem
}

// groupProblems returns one row per kind and node, so that the output does not grow with the number
// of partitions. Each differing setting has its own row.
func groupProblems(problems []adminapi.Problem) (rows []*problemRow) {
	type rowKey struct {
		kind   string
		node   int32
		reason string
	}
	keyOf := func(x adminapi.Problem) rowKey {
		key := rowKey{kind: x.Kind, node: x.Node}
		if clusterhealth.Kind(x.Kind) == clusterhealth.SettingsDiffer {
			key.reason = x.Reason
		}
		return key
	}

	byKey := map[rowKey]*problemRow{}
	for i, x := range problems {
		if x.RootCauseIndex != i {
			continue
		}
		key := keyOf(x)
		if byKey[key] == nil {
			byKey[key] = &problemRow{}
			rows = append(rows, byKey[key])
		}
		byKey[key].causes = append(byKey[key].causes, x)
	}

	for i, x := range problems {
		if x.RootCauseIndex == i {
			continue
		}
		row := byKey[keyOf(problems[x.RootCauseIndex])]
		row.effects = append(row.effects, x)
	}
	return rows
}

// maxReasonsPerRow limits the different reasons in a row of the problem table.
const maxReasonsPerRow = 3

// print writes the location of the first cause, and the first few different reasons.
func (r *problemRow) print(w io.Writer) {
	first := r.causes[0]
	var reasons []string
	for _, x := range r.causes {
		if len(reasons) < maxReasonsPerRow && !slices.Contains(reasons, x.Reason) {
			reasons = append(reasons, x.Reason)
		}
	}

	text := strings.Join(reasons, " | ")
	if len(r.causes) > 1 {
		text += fmt.Sprintf("; %d problems of this kind", len(r.causes))
	}
	text += summarizeEffects(r.effects)
	if len(r.causes)+len(r.effects) > 1 {
		text += " (use --format json for details)"
	}

	duration := (time.Duration(first.DurationMS) * time.Millisecond).Round(time.Second)
	node := ifElse(first.Node < 0, "-", fmt.Sprint(first.Node))
	partition := ifElse(first.Partition == "", "-", first.Partition)
	replica := ifElse(first.Replica == 0, "-", fmt.Sprint(first.Replica))
	age := ifElse(first.DurationMS == 0, "-", duration.String())
	fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", first.Kind, node, partition, replica, age, text)
}

// summarizeEffects counts the problems that result from one cause, such as the partitions that are
// under-replicated because a node is down.
func summarizeEffects(effects []adminapi.Problem) string {
	count := map[string]int{}
	var metadata []string
	for _, x := range effects {
		if x.Partition == "__meta" { // not counted in the summary line either
			metadata = append(metadata, x.Kind)
		} else {
			count[x.Kind]++
		}
	}
	if len(effects) == 0 {
		return ""
	}

	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(count)) {
		parts = append(parts, fmt.Sprintf("%s %d", kind, count[kind]))
	}
	if metadata != nil {
		parts = append(parts, "metadata "+strings.Join(slices.Compact(metadata), " and "))
	}
	return "; resulting problems: " + strings.Join(parts, ", ")
}

func ifElse(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}

func formatMiB(n int64) string {
	if n <= 0 {
		return "-"
	}
	return fmt.Sprintf("%d MiB", n>>20)
}
