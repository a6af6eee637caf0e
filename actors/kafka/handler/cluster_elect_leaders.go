package handler

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Version notes
//
//	1  election type (KIP-460)

// uncleanElection is the election type that allows a replica with missing records to become leader.
const uncleanElection = 1

// electLeaders handles ElectLeaders. It transfers leadership to the preferred replica of each
// requested partition, or of all partitions if Topics is nil. Unclean elections are never
// performed, because Raft requires a majority. After losing a majority, operators use `troupe
// cluster recover`, which first reports the potential data loss.
func electLeaders(c *Call) {
	request := c.Body.(*kmsg.ElectLeadersRequest)
	c.Go(func() {
		r := request.ResponseKind().(*kmsg.ElectLeadersResponse)
		if err := c.AuthorizeCluster(authz.Alter); err != nil {
			c.Respond(rejectElectLeaders(r, request.Topics, err))
			return
		}

		ctx, cancel := c.contextWithTimeout(request.TimeoutMillis)
		defer cancel()

		requested := allPartitions(c.Cluster.Image())
		if request.Topics != nil {
			requested = mergeElectionPartitions(request.Topics)
		}

		if request.ElectionType != uncleanElection {
			// A lagging replica must leave time for the other elections.
			timeout := min(catchUpTimeout, time.Duration(request.TimeoutMillis)*time.Millisecond/2)
			awaitPreferredCaughtUp(ctx, c.Cluster, requested, timeout)
		}

		var tasks []func()
		outcomes := make([][]error, len(requested))
		for i, t := range requested {
			outcomes[i] = make([]error, len(t.partitions))
			for k, n := range t.partitions {
				tasks = append(tasks, func() {
					outcomes[i][k] = electLeader(ctx, c.Cluster, t.topic, n, request.ElectionType)
				})
			}
		}
		forEachConcurrently(c.Cluster.Runtime(), len(tasks), func(i int) { tasks[i]() })

		for i, t := range requested {
			electAll := request.Topics == nil
			out := electionTopicResult(t, outcomes[i], electAll)
			if electAll || len(out.Partitions) > 0 {
				r.Topics = append(r.Topics, out)
			}
		}

		c.Respond(r)
	})
}

// rejectElectLeaders sets err on the response and on every requested partition.
func rejectElectLeaders(
	r *kmsg.ElectLeadersResponse, topics []kmsg.ElectLeadersRequestTopic, err *protocol.Error,
) *kmsg.ElectLeadersResponse {
	r.ErrorCode = err.Kafka.Code
	for _, t := range mergeElectionPartitions(topics) {
		outcomes := make([]error, len(t.partitions))
		for i := range outcomes {
			outcomes[i] = err
		}
		r.Topics = append(r.Topics, electionTopicResult(t, outcomes, false))
	}
	return r
}

// mergeElectionPartitions merges repeated topics and removes duplicate partitions.
func mergeElectionPartitions(topics []kmsg.ElectLeadersRequestTopic) (all []topicPartitions) {
	indexByTopic := make(map[string]int)
	for _, t := range topics {
		i, known := indexByTopic[t.Topic]
		if !known {
			i = len(all)
			indexByTopic[t.Topic] = i
			all = append(all, topicPartitions{topic: t.Topic})
		}
		all[i].partitions = append(all[i].partitions, t.Partitions...)
	}

	for i := range all {
		all[i].partitions = distinct(all[i].partitions, func(n int32) int32 { return n })
	}
	return all
}

// electionTopicResult builds the response for one topic. If all partitions were requested, it omits
// partitions that needed no election.
func electionTopicResult(t topicPartitions, outcomes []error, all bool) kmsg.ElectLeadersResponseTopic {
	topic := kmsg.NewElectLeadersResponseTopic()
	topic.Topic = t.topic
	for k, n := range t.partitions {
		err := outcomes[k]
		if all && protocol.Code(err) == kerr.ElectionNotNeeded.Code {
			continue
		}

		out := kmsg.NewElectLeadersResponseTopicPartition()
		out.Partition = n
		out.ErrorCode = protocol.Code(err)
		out.ErrorMessage = protocol.Detail(err)
		topic.Partitions = append(topic.Partitions, out)
	}
	return topic
}

// electLeader transfers leadership of partition n to its preferred replica, which must be live,
// active and caught up. An unclean election always returns an error.
func electLeader(ctx context.Context, c Cluster, topic string, n int32, electionType int8) error {
	t, topicErr := topicByName(c.Image(), topic)
	if topicErr != nil {
		return protocol.Errorf(kerr.UnknownTopicOrPartition, "No such topic as %s", topic)
	}
	p, unknown := partitionOf(t, n)
	if unknown != nil {
		return unknown
	}

	leader := awaitKnownLeader(ctx, c, p.RaftGroup)
	if electionType == uncleanElection {
		if leader.Known {
			return protocol.Errorf(kerr.ElectionNotNeeded, "%s-%d already has a leader, node %d", topic, n, leader.Node)
		}
		return protocol.Errorf(kerr.EligibleLeadersNotAvailable,
			"%s-%d has no leader because a majority of its replicas is unavailable, and unclean "+
				"election is not supported: restart the nodes, or use `troupe cluster recover` if "+
				"they are permanently lost", topic, n)
	}

	preferred := p.Replicas[0].Node
	unavailable := func(reason string) error {
		return protocol.Errorf(kerr.PreferredLeaderNotAvailable,
			"The preferred leader was not available. Node %d, the preferred leader of %s-%d, %s.",
			preferred, topic, n, reason)
	}

	// The ISR tolerates a lag of replica.lag.time.max.ms, so membership alone does not show that
	// the preferred replica has the records that a leader needs.
	switch {
	case leader.Known && leader.Node == preferred:
		return protocol.Errorf(kerr.ElectionNotNeeded, "the preferred replica of %s-%d is already the leader", topic, n)
	case !leader.Known || !c.Alive(preferred):
		return unavailable("is down or the partition has no leader")
	case c.Image().Nodes[preferred].State != metadata.Active:
		return unavailable(fmt.Sprintf("is in state %s", c.Image().Nodes[preferred].State))
	case !slices.Contains(leader.InSync, preferred):
		return unavailable("is not in sync")
	case !slices.Contains(leader.CaughtUp, preferred):
		return unavailable("is in sync but lacks recent records; retry when it has caught up")
	}
	return c.TransferLeadership(ctx, p.RaftGroup, preferred)
}

// catchUpTimeout limits a request's wait for preferred replicas to catch up.
const catchUpTimeout = time.Second

// awaitPreferredCaughtUp waits briefly until the live preferred replicas have caught up. A new
// partition starts with a full ISR in Kafka, but here only a majority may have its first entry.
func awaitPreferredCaughtUp(ctx context.Context, c Cluster, requested []topicPartitions, timeout time.Duration) {
	ctx, cancel := c.Runtime().Timeout(ctx, timeout)
	defer cancel()

	for _, t := range requested {
		topic, unknown := topicByName(c.Image(), t.topic)
		if unknown != nil {
			continue
		}
		for _, n := range t.partitions {
			p, unknown := partitionOf(topic, n)
			if unknown != nil || !c.Alive(p.Replicas[0].Node) {
				continue
			}

			caughtUp := func() bool { return slices.Contains(c.Leadership(p.RaftGroup).CaughtUp, p.Replicas[0].Node) }
			if c.AwaitLeaderships(ctx, caughtUp) != nil {
				return // electLeader reports the replicas that still lag
			}
		}
	}
}

// leaderWaitTimeout is the maximum time to wait for a Raft election in progress.
const leaderWaitTimeout = 3 * time.Second

// awaitKnownLeader returns the leader and ISR of a Raft group. If the leader is unknown, it waits
// up to leaderWaitTimeout.
func awaitKnownLeader(ctx context.Context, c Cluster, s storage.RaftGroupID) clusterinfo.LeaderAndISR {
	ctx, cancel := c.Runtime().Timeout(ctx, leaderWaitTimeout)
	defer cancel()
	// After a timeout, the result reports that the leader is unknown.
	_ = c.AwaitLeaderships(ctx, func() bool { return c.Leadership(s).Known })
	return c.Leadership(s)
}
