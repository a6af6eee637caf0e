package health

import (
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/actors/diagnosis"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// twoReplicasRemedy is the advice for a partition with two voters.
const twoReplicasRemedy = "add a third with: troupe topic move TOPIC --replicas 3"

// assessPlacement reports paused rebalancing, throttled moves and partitions with two voters. It
// omits partitions that receive a third voter automatically.
func assessPlacement(image *metadata.Image) (problems []Problem) {
	if image.IsRebalancingPaused() {
		problems = append(problems, Problem{Kind: RebalancingPaused, Node: -1,
			Reason: "automatic replica moves are paused (auto.replica.rebalance.enable=false); repairs continue"})
	}
	var topics, throttled []string
	for name, t := range image.Topics {
		if slices.ContainsFunc(t.Partitions, staysAtTwoVoters) {
			topics = append(topics, name)
		}
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return image.IsThrottled(p) }) {
			throttled = append(throttled, name)
		}
	}
	if slices.Sort(throttled); len(throttled) > 0 {
		problems = append(problems, Problem{Kind: Throttled, Node: -1, Reason: fmt.Sprintf(
			"new replicas of %s are throttled; to finish sooner, raise or delete the broker settings "+
				"leader.replication.throttled.rate and follower.replication.throttled.rate", diagnosis.List(throttled))})
	}
	if slices.Sort(topics); len(topics) > 0 {
		problems = append(problems, Problem{Kind: TwoReplicas, Node: -1, Reason: fmt.Sprintf(
			"partitions of %s have two replicas and are unavailable while either is down; %s",
			diagnosis.List(topics), twoReplicasRemedy)})
	}
	return problems
}

func staysAtTwoVoters(p *metadata.Partition) bool {
	return p.RaftGroup != metadata.MetaRaftGroup && p.ReplicationFactor() == 2 && p.TargetVoters <= 2
}
