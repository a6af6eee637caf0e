// Package diagnosis derives causes and remedies from evidence about a cluster or a consumer group.
// `troupe explain`, `troupe cluster status` and the console share these rules (ADR 30).
//
// All functions are pure. Package evidence collects the input through the Kafka protocol, and package
// clusterhealth collects it from node reports. A rule that lacks evidence returns an [Inconclusive]
// finding.
package diagnosis

import (
	"fmt"
	"slices"
	"strings"
)

// Code identifies the rule that produced a finding. The values are a public interface.
type Code string

// Finding codes. Package clusterhealth adds its problem kinds.
const (
	Inconclusive Code = "insufficient-evidence"

	QuorumLost          Code = "quorum-lost"
	QuorumUnreachable   Code = "quorum-lost-or-isolated"
	NodeDown            Code = "node-down"
	NodeIsolated        Code = "node-isolated"
	PeerLinkDown        Code = "peer-link-down"
	ListenerUnreachable Code = "listener-unreachable"
	DiskLow             Code = "disk-low"
	DiskFailed          Code = "disk-failed"
	PartitionOffline    Code = "partition-offline"
	NoLeader            Code = "no-leader"
	BelowMinISR         Code = "below-min-isr"
	ReplicaLagging      Code = "replica-lagging"
	BacklogGrowing      Code = "backlog-growing"
	RecoveryStalled     Code = "recovery-stalled"

	OpenTransaction    Code = "open-transaction"
	HangingTransaction Code = "hanging-transaction"

	KeepingUp       Code = "keeping-up"
	CatchingUp      Code = "catching-up"
	SteadyBacklog   Code = "steady-backlog"
	SlowConsumers   Code = "slow-consumers"
	NotCommitting   Code = "not-committing"
	NoCommit        Code = "no-commit"
	NoConsumers     Code = "no-consumers"
	Rebalancing     Code = "rebalancing"
	Unassigned      Code = "unassigned-partitions"
	RecordsDeleted  Code = "records-deleted"
	DeletedFetched  Code = "deleted-records-fetched"
	RecordsAtRisk   Code = "records-at-risk"
	CommitBeyondEnd Code = "commit-beyond-end"
	RedriveProgress Code = "redrive-progress"
)

// Finding is one conclusion. Its text can contain client-supplied names, which the caller must escape.
type Finding struct {
	Code     Code     `json:"code,omitempty"`
	Fault    bool     `json:"fault"` // false for normal behavior and inconclusive results
	Cause    string   `json:"cause"`
	Evidence []string `json:"evidence"`
	Remedies []string `json:"remedies"`
	Nodes    []int32  `json:"nodes,omitempty"` // the faulty nodes, if the cause is specific to them
}

func fault(code Code, format string, args ...any) Finding {
	return Finding{Code: code, Fault: true, Cause: fmt.Sprintf(format, args...)}
}

func note(code Code, format string, args ...any) Finding {
	return Finding{Code: code, Cause: fmt.Sprintf(format, args...)}
}

func (f Finding) withEvidence(format string, args ...any) Finding {
	f.Evidence = append(f.Evidence, fmt.Sprintf(format, args...))
	return f
}

func (f Finding) withRemedy(format string, args ...any) Finding {
	f.Remedies = append(f.Remedies, fmt.Sprintf(format, args...))
	return f
}

func (f Finding) withNodes(ids ...int32) Finding {
	f.Nodes = ids
	return f
}

// Has reports whether any finding has one of the codes.
func Has(findings []Finding, codes ...Code) bool {
	return slices.ContainsFunc(findings, func(f Finding) bool { return slices.Contains(codes, f.Code) })
}

// TopicPartition identifies a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// String returns Kafka's partition name, such as "orders-3".
func (p TopicPartition) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) }

// maxListed limits the items in each list within a finding.
const maxListed = 6

// List joins the first few items and appends the number omitted.
func List[T any](items []T) string {
	var names []string
	for _, item := range items[:min(len(items), maxListed)] {
		names = append(names, fmt.Sprint(item))
	}
	if len(items) > maxListed {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(items)-maxListed)
	}
	return strings.Join(names, ", ")
}

func nodeList(ids []int32) string {
	if len(ids) == 1 {
		return "node " + List(ids)
	}
	return "nodes " + List(ids)
}

func filter[T any](items []T, match func(T) bool) (matching []T) {
	for _, item := range items {
		if match(item) {
			matching = append(matching, item)
		}
	}
	return matching
}
