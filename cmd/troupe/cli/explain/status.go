package explain

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// StatusSource requests the cluster status with the connection settings of a command. The nodes
// know causes whose symptoms are ambiguous in the Kafka protocol, so explanations start from it.
type StatusSource func(context.Context, *cobra.Command) (adminapi.ClusterStatus, error)

// statusTimeout allows the status to wait for an unresponsive node.
const statusTimeout = 6 * time.Second

// request returns the status, or its zero value after an error. The admin API is optional.
func (source StatusSource) request(ctx context.Context, c *cobra.Command) adminapi.ClusterStatus {
	if source == nil {
		return adminapi.ClusterStatus{}
	}

	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	status, err := source(ctx, c)
	if err != nil {
		return adminapi.ClusterStatus{}
	}
	return status
}

// statusOf returns the status of a Troupe cluster, or the zero value if it is unavailable or
// unreliable.
func (source StatusSource) statusOf(ctx context.Context, c *cobra.Command, clusterID string) adminapi.ClusterStatus {
	if clusterID == "" {
		return adminapi.ClusterStatus{}
	}

	// A profile's admin.url can belong to another cluster than --brokers. A node without a quorum
	// may be isolated, which only the survey can detect.
	status := source.request(ctx, c)
	lacksQuorum := diagnosis.Has(CausesOf(status.Findings), diagnosis.QuorumLost, diagnosis.QuorumUnreachable)
	if status.ClusterID != clusterID || lacksQuorum {
		return adminapi.ClusterStatus{}
	}
	return status
}

// explainRejection handles a failure to survey the cluster. If nodes reject clients, it prints the
// cause, and replaces the failure, which resembles a TLS or SASL mismatch.
func (source StatusSource) explainRejection(c *cobra.Command, failure error) error {
	format, err := cli.OutputFormat(c)
	if err != nil || errors.Is(failure, context.Canceled) {
		return failure
	}

	status := source.request(cli.SignalContext(c), c)
	if !slices.ContainsFunc(status.Problems, isRejection) {
		return failure
	}

	e := &Explanation{
		Subject: "the cluster", Summary: "has nodes that reject clients", Causes: CausesOf(status.Findings),
	}
	if err := e.Print(cli.NewPrinter(c, format)); err != nil {
		return err
	}
	return cli.Failf("cannot examine the cluster as a client: resolve the causes above, then repeat the command")
}

// isRejection reports whether the problem makes its node close client connections.
func isRejection(p adminapi.Problem) bool {
	kind := clusterhealth.Kind(p.Kind)
	return kind == clusterhealth.RejectingClients || kind == clusterhealth.NodeFenced
}

// rejectsClients reports whether the status shows that a node closes client connections.
func (s *clusterSurvey) rejectsClients(node int32) bool {
	return slices.ContainsFunc(s.status.Problems, func(p adminapi.Problem) bool {
		return p.Node == node && isRejection(p)
	})
}

// diagnose returns the findings of the survey. The Kafka protocol does not show a new leader that
// cannot commit yet, or a node that runs without its data or with an incompatible build, so the
// status supplies that evidence.
func (s *clusterSurvey) diagnose() []Cause {
	for i, n := range s.Nodes {
		s.Nodes[i].Incompatible = s.isIncompatible(n.ID)
		if s.hasEmptyDisk(n) {
			s.Nodes[i].Connected = false
			s.Nodes[i].EmptyDisk = true
		}
	}

	awaited := map[string][]int32{}
	for _, p := range s.status.Problems {
		if len(p.AwaitedNodes) > 0 {
			awaited[p.Partition] = p.AwaitedNodes
		}
	}

	for i, p := range s.Partitions {
		s.Partitions[i].AwaitedNodes = awaited[p.String()]

		// Metadata responses can still name a connected node as the leader of its lost replicas.
		if leader, _ := s.Node(p.Leader); leader.EmptyDisk {
			s.Partitions[i].Leader = -1
		}
	}
	return s.Diagnose()
}

// addReportedCauses adds the causes of lag that only the status reveals to g.
func (s *clusterSurvey) addReportedCauses(g *diagnosis.Group) {
	var problems []clusterhealth.Problem
	for _, p := range s.status.Problems {
		problems = append(problems, clusterhealth.Problem{
			Kind: clusterhealth.Kind(p.Kind), Node: metadata.NodeID(p.Node), Partition: p.Partition,
			MS: p.DurationMS, Reason: p.Reason,
		})
	}
	clusterhealth.AddDeadLetterEvidence(g, problems)
}

// hasProblem reports whether the status lists a problem of the given kind for a node.
func (s *clusterSurvey) hasProblem(node int32, kind clusterhealth.Kind) bool {
	return slices.ContainsFunc(s.status.Problems, func(p adminapi.Problem) bool {
		return p.Node == node && clusterhealth.Kind(p.Kind) == kind
	})
}

// hasEmptyDisk reports whether a node runs without its data. Only then does the status count a node
// as down although all its peers are connected to it.
func (s *clusterSurvey) hasEmptyDisk(n diagnosis.Node) bool {
	isDownInStatus := s.hasProblem(n.ID, clusterhealth.NodeDown)
	hasFailedLink := slices.ContainsFunc(s.Nodes, func(peer diagnosis.Node) bool {
		return slices.Contains(peer.Disconnected, n.ID)
	})
	return isDownInStatus && n.Connected && !hasFailedLink && !n.Responds
}

// causesOfNode returns the causes that concern a node, including its harmless problems.
func (s *clusterSurvey) causesOfNode(observed []Cause, node int32) []Cause {
	return s.mergeCauses(observed, []int32{node}, func(p adminapi.Problem) bool { return p.Node == node })
}

// causesOfPartitions returns the causes on the given nodes that can affect s.Partitions.
func (s *clusterSurvey) causesOfPartitions(observed []Cause, nodes []int32) []Cause {
	names := map[string]bool{}
	for _, p := range s.Partitions {
		names[p.String()] = true
	}

	return s.mergeCauses(observed, nodes, func(p adminapi.Problem) bool {
		isFaultOfNode := p.Partition == "" && !p.Harmless && slices.Contains(nodes, p.Node)
		return isFaultOfNode || names[p.Partition]
	})
}

// mergeCauses returns the status's findings for the relevant problems, followed by the observed
// findings that they do not replace. It omits the findings that concern only other nodes.
func (s *clusterSurvey) mergeCauses(observed []Cause, nodes []int32, isRelevant func(adminapi.Problem) bool) []Cause {
	observed = relevantTo(observed, nodes...)

	// A problem that a node reports has a finding whose code is its kind.
	rootKinds := map[diagnosis.Code]bool{
		diagnosis.Code(clusterhealth.Incompatible): slices.ContainsFunc(nodes, s.isIncompatible),
	}
	for _, p := range s.status.Problems {
		if isRelevant(p) && p.RootCauseIndex >= 0 && p.RootCauseIndex < len(s.status.Problems) {
			rootKinds[diagnosis.Code(s.status.Problems[p.RootCauseIndex].Kind)] = true
		}
	}

	known := slices.DeleteFunc(relevantTo(CausesOf(s.status.Findings), nodes...), func(f Cause) bool {
		if f.Code == diagnosis.NodeDown {
			// The survey has contacted the node, which may be only isolated or have one failed link.
			return !isCovered(f, observed, diagnosis.NodeDown)
		}
		return f.Nodes == nil && !rootKinds[f.Code]
	})

	// Only the status can distinguish an election from replicas that are unable to vote.
	hasUnusableReplica := rootKinds[diagnosis.Code(clusterhealth.LogCorrupt)] ||
		rootKinds[diagnosis.Code(clusterhealth.RepairWaiting)] ||
		rootKinds[diagnosis.Code(clusterhealth.OutOfService)]
	isElecting := slices.ContainsFunc(CausesOf(s.status.Findings), func(f Cause) bool {
		return f.Code == diagnosis.NoLeader
	})

	return append(known, slices.DeleteFunc(observed, func(f Cause) bool {
		switch f.Code {
		case diagnosis.NoLeader:
			if hasUnusableReplica && !isElecting {
				return true
			}
		case diagnosis.ListenerUnreachable:
			return s.rejectsClients(f.Nodes[0])
		case diagnosis.ReplicaLagging: // The status has measured the progress.
			return isCovered(f, known, diagnosis.ReplicaLagging, diagnosis.BacklogGrowing, diagnosis.RecoveryStalled)
		}
		return isCovered(f, known, f.Code)
	})...)
}

// isCovered reports whether f is specific to nodes, each of which has a finding in others with one
// of the codes.
func isCovered(f Cause, others []Cause, codes ...diagnosis.Code) bool {
	for _, node := range f.Nodes {
		covers := func(other Cause) bool {
			return slices.Contains(codes, other.Code) && slices.Contains(other.Nodes, node)
		}
		if !slices.ContainsFunc(others, covers) {
			return false
		}
	}
	return len(f.Nodes) > 0
}
