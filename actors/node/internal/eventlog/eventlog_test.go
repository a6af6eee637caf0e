package eventlog

import (
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// newImage returns three nodes and the topic "orders" with 100 partitions.
func newImage(t *testing.T) *metadata.Image {
	commands := []metadata.Command{
		{FormCluster: &metadata.FormCluster{ClusterID: "c", InitialNodes: map[metadata.NodeID]uint64{1: 1, 2: 1, 3: 1}}},
		{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 1, Incarnation: 1}}},
		{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 2, Incarnation: 1}}},
		{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 3, Incarnation: 1}}},
		{CreateTopic: &metadata.CreateTopic{
			Name: "orders", ID: metadata.TopicID{1}, Placement: slices.Repeat([][]metadata.NodeID{{1, 2, 3}}, 100),
		}},
	}
	m := metadata.NewMachine()
	for _, c := range commands {
		data, err := c.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if r, err := m.Apply(m.Image().Index+1, 1, data); err != nil || r.(metadata.Result).Err != nil {
			t.Fatal(r, err)
		}
	}
	return m.Image()
}

// checkLog checks that each line matches its pattern, and resets the log.
func checkLog(t *testing.T, out *strings.Builder, patterns ...string) {
	t.Helper()
	matches := func(line, pattern string) bool { return regexp.MustCompile(pattern).MatchString(line) }
	if !slices.EqualFunc(slices.Collect(strings.Lines(out.String())), patterns, matches) {
		t.Errorf("got:\n%swant %q", out, patterns)
	}
	out.Reset()
}

func TestPartitionsSummarizesChanges(t *testing.T) {
	var tracker Partitions
	out, image, now := &strings.Builder{}, newImage(t), time.Unix(0, 0)
	// run observes a cluster in which the first live node leads, if a majority is up.
	run := func(seconds int, up ...metadata.NodeID) {
		for range seconds {
			now = now.Add(time.Second)
			tracker.Observe(slog.New(slog.NewTextHandler(out, nil)), now, clusterhealth.Snapshot{
				Image: image,
				Alive: func(id metadata.NodeID) bool { return slices.Contains(up, id) },
				Leader: func(storage.RaftGroupID) clusterhealth.Leader {
					return clusterhealth.Leader{Known: len(up) > 1, Node: up[0], InSync: up}
				},
			})
		}
	}
	run(5, 1) // startup
	run(1, 3, 2, 1)
	run(1, 3, 2) // brief lag
	run(1, 3, 2, 1)
	checkLog(t, out)
	run(10, 1, 2)
	checkLog(t, out, `quorum.leader_changed`, `leader.changed from_nodes=\[3] to_nodes=\[1] partition_count=100`,
		`WARN.*isr.shrunk missing_nodes=\[3].* topics=orders .*\(90 more\)`)
	run(10, 1)
	checkLog(t, out, `ERROR.*quorum.lost missing_nodes="\[2 3]"`, `ERROR.*partition.offline.*topics=orders`)
	run(5, 1, 2, 3)
	checkLog(t, out, `quorum.restored duration=10s`, `partition.online`, `isr.restored duration=20s`)
}

func TestPeersDistinguishesShutdownFromFailure(t *testing.T) {
	var peers Peers
	out, image, now := &strings.Builder{}, newImage(t), time.Unix(0, 0)
	log := slog.New(slog.NewTextHandler(out, nil))
	peers.Connected(log, now, 2)
	peers.Disconnected(log, now, image, 2, false)
	peers.Disconnected(log, now, image, 3, true)
	now = now.Add(time.Minute)
	peers.Connected(log, now, 2)
	checkLog(t, out, `node.connected`, `WARN.*node.lost peer=2 topics=orders`, `INFO.*node.stopped peer=3`,
		`node.recovered peer=2 downtime=1m0s`)
	if got := peers.Outages(now); len(got) != 1 ||
		got[3] != (clusterhealth.Outage{Duration: time.Minute, Graceful: true}) {
		t.Errorf("got %v, want only the shutdown of node 3", got)
	}
}

func TestResumedEventOmitsStallDetail(t *testing.T) {
	var out strings.Builder
	stalls := []clusterhealth.Condition{{Phase: "commit", Detail: "down", MS: 6000}}
	Stalls(slog.New(slog.NewTextHandler(&out, nil)), newImage(t), stalls, stalls)
	checkLog(t, &out, "replica.stalled phase=commit detail=down", "replica.resumed phase=commit duration=6s")
}
