package status

import (
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	// assessmentInterval is the minimum time between two assessments for metrics.
	assessmentInterval = 10 * time.Second
	// assessmentTimeout allows the assessing node to repeat its checks with slow peers.
	assessmentTimeout = 15 * time.Second
	// maxAssessmentAge is the age at which an assessment is no longer exported. It must exceed the
	// scrape interval, because each scrape exports the assessment that the previous one requested.
	maxAssessmentAge = 90 * time.Second
)

// Assessment summarizes the result of Health for metrics. It is sent between nodes as JSON.
type Assessment struct {
	Causes []clusterhealth.CauseCount `json:"Causes"` // see Cluster.CountCauses; read-only
	// Quorum is false if the assessing node knew no metadata leader, and may thus be isolated.
	Quorum bool  `json:"Quorum"`
	AgeMS  int64 `json:"AgeMS"` // milliseconds since the assessment finished
}

// ClusterStats describes the whole cluster.
type ClusterStats struct {
	Partitions, Leaderless int         // as this node sees them
	Assessment             *Assessment // nil if no recent assessment is available
}

// cachedAssessment is an Assessment with the local time at which its AgeMS was correct.
type cachedAssessment struct {
	Assessment
	cached time.Time
}

// ifYoungerThan returns the assessment with its current age, or nil if it is too old or c is nil.
func (c *cachedAssessment) ifYoungerThan(maxAge time.Duration, now time.Time) *Assessment {
	if c == nil {
		return nil
	}

	a := c.Assessment
	a.AgeMS += now.Sub(c.cached).Milliseconds()
	if a.AgeMS >= maxAge.Milliseconds() {
		return nil
	}
	return &a
}

// assessments holds the assessments that this node computes and exports.
//
// Metrics that each node derives from its own replicas would contradict the cluster status. For
// example, no node would count a partition whose replicas are all down. One node therefore assesses
// the cluster with the rules of the status, and every node exports that result. See assessingNode.
type assessments struct {
	computing  coalescer[Assessment]
	computed   *cachedAssessment // accessed only by the computation in progress
	exported   atomic.Pointer[cachedAssessment]
	refreshing atomic.Bool
	history    clusterhealth.CauseHistory // accessed only by the refresh in progress
}

// assessmentRPC returns the receiver's own assessment.
var assessmentRPC = rpc.Method[rpc.Empty, Assessment]{Name: "assessment"}

func (o *Observer) handleAssessment(metadata.NodeID, rpc.Empty) (Assessment, error) {
	return o.assessments.computing.get(o.nodeCtx, func() Assessment {
		if a := o.assessments.computed.ifYoungerThan(assessmentInterval, o.nodeCtx.Now()); a != nil {
			return *a
		}

		c := o.Health(o.nodeCtx.Context)
		a := Assessment{Causes: c.CountCauses(), Quorum: c.MetaLeader >= 0}
		o.assessments.computed = &cachedAssessment{Assessment: a, cached: o.nodeCtx.Now()}
		return a
	}), nil
}

// clusterStats returns without waiting. It requests a new assessment in the background if one is
// due.
func (o *Observer) clusterStats() (s ClusterStats) {
	s.Partitions, s.Leaderless = o.localSnapshot().CountPartitions()

	exported := o.assessments.exported.Load()
	now := o.nodeCtx.Now()
	s.Assessment = exported.ifYoungerThan(maxAssessmentAge, now)
	if isDue := exported.ifYoungerThan(assessmentInterval, now) == nil; !isDue {
		return s
	}

	claimed := o.assessments.refreshing.CompareAndSwap(false, true)
	if claimed {
		o.nodeCtx.StartTask(o.refreshAssessment)
	}
	return s
}

// refreshAssessment replaces the exported assessment. After a failure, it discards the previous
// one, which would make a brief problem appear to persist.
func (o *Observer) refreshAssessment() {
	defer o.assessments.refreshing.Store(false)
	a, err := o.fetchAssessment(o.assessingNode())
	if err != nil {
		o.assessments.exported.Store(nil)
		return
	}

	a.Causes = o.assessments.history.AddResolved(a.Causes, o.nodeCtx.Image())
	o.assessments.exported.Store(&cachedAssessment{Assessment: a, cached: o.nodeCtx.Now()})
}

func (o *Observer) fetchAssessment(id metadata.NodeID) (Assessment, error) {
	if id == o.nodeCtx.ID {
		return o.handleAssessment(id, rpc.Empty{})
	}

	ctx, cancel := o.nodeCtx.Timeout(o.nodeCtx.Context, assessmentTimeout)
	defer cancel()
	return assessmentRPC.Call(ctx, o.nodeCtx.Transport, id, rpc.Empty{})
}

// assessingNode returns the metadata leader, or else the live node with the lowest ID. If every
// node assessed the cluster, the number of reports would be quadratic in the number of nodes.
func (o *Observer) assessingNode() metadata.NodeID {
	if leader := o.nodeCtx.MetaLeader(); leader >= 0 {
		return leader
	}

	lowest := o.nodeCtx.ID
	for id := range o.nodeCtx.Image().Nodes {
		if o.nodeCtx.Alive(id) {
			lowest = min(lowest, id)
		}
	}
	return lowest
}
