package cli

import (
	"github.com/twmb/franz-go/pkg/kgo"
)

func explanations(s shell) {
	s.expects(
		expect{line: "topic create slow -p 1", out: "slow created"},
		expect{line: "produce slow a b c", err: "3 records"},
		expect{line: "consume slow -g sleepers -n 1", out: "a"},
		expect{line: "explain lag sleepers", out: "sleepers is 2 offsets behind in 1 of 1 partitions, for"},
		expect{line: "explain lag sleepers", out: "cause no consumer of this group is running"},
		expect{line: "group describe sleepers --section lag --format awk", out: "slow\t0\t"},
		expect{line: "explain lag nobody", err: "nobody: there is no such group", code: 1},
		expect{line: "explain stuck slow/0", out: "slow-0 is led by node"},
		expect{line: "explain stuck slow/7", err: "slow has no partition 7: it has 1", code: 1},
		expect{line: "explain stuck slow", err: "say which partition", code: 2},
		expect{line: "explain node 1", out: "node 1 is up and answers in"},
		expect{line: "explain node 1 --format json", out: `"about": "node 1"`},
		expect{line: "explain node 9", err: "there is no node 9", code: 1},
	)
	// a member that is given the partition and commits nothing
	member := s.client(kgo.ConsumeTopics("slow"), kgo.ConsumerGroup("sleepers"), kgo.ClientID("dozer"), kgo.DisableAutoCommit())
	for member.PollFetches(s.t.Context()).NumRecords() == 0 {
	}
	s.expects(expect{line: "explain lag sleepers --watch 100ms", out: "cause its members commit nothing", err: ""})
	member.Close()
	s.expects(
		expect{line: "consume slow -g sleepers -n 2", out: "b c"},
		expect{line: "explain lag sleepers", out: "sleepers is not behind: it has read all 1 partitions"},
	)
	if s.kafka != nil {
		return // the rest takes a fault of troupetest
	}
	victim := s.cluster.LeaderOf("slow", 0)%3 + 1
	s.cluster.Kill(victim)
	defer s.cluster.Restart(victim)
	s.awaits(expect{line: "explain node " + string(rune('0'+victim)), out: "is down. It has replicas of"})
}
