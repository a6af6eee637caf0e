package supervisor

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestResizeSelectsNodes(t *testing.T) {
	type nodes = []metadata.NodeID
	for name, test := range map[string]struct {
		racks           string // one letter for each node, starting with node 1
		voters, readers nodes
		down, cordoned  nodes
		resize          Resize

		wantVoters, wantReaders nodes
		wantErr                 string
	}{
		"cordoned node": {
			racks: "aaaa", voters: nodes{2}, cordoned: nodes{1}, resize: Resize{Voters: 3},
			wantVoters: nodes{2, 3, 4},
		},
		"rack of a stopped voter": {
			racks: "abbc", voters: nodes{1, 2}, down: nodes{2}, resize: Resize{Voters: 3},
			wantVoters: nodes{1, 2, 4},
		},
		"rack of a cordoned voter": {
			racks: "abbc", voters: nodes{1, 2}, cordoned: nodes{2}, resize: Resize{Voters: 3},
			wantVoters: nodes{1, 2, 4},
		},
		"stopped node with an alternative": {
			racks: "aaa", voters: nodes{1}, down: nodes{2}, resize: Resize{Voters: 2},
			wantVoters: nodes{1, 3},
		},
		"stopped node in the only free rack": {
			racks: "abbc", voters: nodes{1, 2}, down: nodes{4}, resize: Resize{Voters: 3},
			wantErr: "needs node 4",
		},
		"read replica remains": {
			racks: "aaa", voters: nodes{1}, readers: nodes{2}, resize: Resize{Voters: 2},
			wantVoters: nodes{1, 3}, wantReaders: nodes{2},
		},
		"read replica in the only free rack": {
			racks: "abbc", voters: nodes{1, 2}, readers: nodes{4}, resize: Resize{Voters: 3},
			wantVoters: nodes{1, 2, 4}, wantReaders: nodes{3},
		},
		"read replica on the last node": {
			racks: "aaaa", voters: nodes{1, 2, 3}, readers: nodes{4}, resize: Resize{Voters: 4},
			wantErr: "at most 3; add or uncordon a node, or promote a read replica",
		},
		"shrinking retains the leader and read replicas": {
			racks: "aaaa", voters: nodes{1, 2, 3}, readers: nodes{4},
			resize:     Resize{Voters: 1, Leader: 3, InSync: nodes{1, 2, 3}},
			wantVoters: nodes{3}, wantReaders: nodes{4},
		},
		"shrinking removes a lagging ISR member": {
			racks: "aaa", voters: nodes{1, 3, 2},
			resize:     Resize{Voters: 2, Leader: 1, InSync: nodes{1, 3, 2}, CaughtUp: nodes{1, 2}},
			wantVoters: nodes{1, 2},
		},
		"shrinking retains racks": {
			racks: "aabc", voters: nodes{1, 2, 3, 4},
			resize:     Resize{Voters: 3, Leader: 1, InSync: nodes{1, 2, 3, 4}},
			wantVoters: nodes{1, 3, 4},
		},
		"shrinking prefers the ISR to racks": {
			racks: "aba", voters: nodes{1, 2, 3}, resize: Resize{Voters: 2, Leader: 1, InSync: nodes{1, 3}},
			wantVoters: nodes{1, 3},
		},
		"shrinking removes a cordoned voter": {
			racks: "aaa", voters: nodes{1, 2, 3}, cordoned: nodes{2},
			resize:     Resize{Voters: 2, Leader: 1, InSync: nodes{1, 2, 3}},
			wantVoters: nodes{1, 3},
		},
		"shrinking without a leader": {
			racks: "aaa", voters: nodes{1, 2, 3}, resize: Resize{Voters: 1},
			wantErr: "has no leader",
		},
	} {
		t.Run(name, func(t *testing.T) {
			members := testNodes(len(test.racks), 0)
			for i := range members {
				members[i].Rack = test.racks[i : i+1]
			}
			h := newTestCluster(t, members...)
			h.createTopic("t", test.voters)
			p := h.image().Partition("t", 0)

			targets := p.TargetsForVoters(test.voters)
			for _, n := range test.readers {
				targets = append(targets, metadata.Target{Node: n, Role: metadata.Reader})
			}
			addReaders := &metadata.AlterReplicas{RaftGroup: p.RaftGroup, Targets: targets}
			h.mustApply(metadata.Command{AlterReplicas: addReaders})
			h.completeMoves()
			for _, n := range test.cordoned {
				h.mustApply(setNodeConfig(n, configdef.CordonedLogDirs, "*"))
			}
			for _, n := range test.down {
				h.down[n] = true
			}

			test.resize.RaftGroup = p.RaftGroup
			command, err := new(Placer).Place(h.image(), h.usable, Request{Resize: &test.resize})

			if test.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), test.wantErr) {
					t.Errorf("got error %v, want %q", err, test.wantErr)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}

			h.mustApply(*command)
			p = h.image().Partition("t", 0)
			if got := p.VoterNodes(); !slices.Equal(got, test.wantVoters) {
				t.Errorf("got voters %v, want %v", got, test.wantVoters)
			}
			if got := p.ReadOnlyNodes(nil); !slices.Equal(got, test.wantReaders) {
				t.Errorf("got read replicas %v, want %v", got, test.wantReaders)
			}
			if !p.Pinned {
				t.Error("the partition is not pinned")
			}
		})
	}
}

// The partitions are pinned, so no later move corrects an imbalance within the topic.
func TestResizeBalancesUncommittedPartitionsOfTopic(t *testing.T) {
	h := newTestCluster(t, testNodes(3, 0)...)
	h.createTopic("other", slices.Repeat([][]metadata.NodeID{{2}}, 10)...)
	h.createTopic("t", slices.Repeat([][]metadata.NodeID{{1}}, 6)...)

	var placer Placer
	got := make(map[metadata.NodeID]int)
	for _, p := range h.image().Topics["t"].Partitions {
		command, err := placer.Place(h.image(), h.usable, Request{Resize: &Resize{RaftGroup: p.RaftGroup, Voters: 2}})
		if err != nil {
			t.Fatal(err)
		}
		got[command.AlterReplicas.Targets[1].Node]++

		// A new image makes the placer count its reservations again.
		h.mustApply(setNodeConfig(1, "leader.replication.throttled.rate", "1"))
	}

	if want := map[metadata.NodeID]int{2: 3, 3: 3}; !maps.Equal(got, want) {
		t.Errorf("got new replicas by node %v, want %v", got, want)
	}
}
