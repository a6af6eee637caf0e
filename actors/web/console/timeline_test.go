package console

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/monitoring/history"
)

func TestTimelineShowsOneSentencePerEvent(t *testing.T) {
	var records []eventRecord
	add := func(second int64, node int32, kind string, attrs ...string) {
		e := history.Event{At: second * 1000, Kind: kind, Message: "some text"}
		for pair := range slices.Chunk(attrs, 2) {
			e.Attrs = append(e.Attrs, history.Attr{Key: pair[0], Value: pair[1]})
		}
		records = append(records, eventRecord{e, node})
	}
	for _, node := range []int32{2, 1} {
		add(0, node, "node.lost", "peer", "3")
		add(1, node, "node.recovered", "peer", "3", "downtime", "1.02s")
		add(2, node, "node.lost", "peer", "3")
		add(30, node, "acl.created", "principal", "User:a")
	}
	add(3, 3, "node.lost", "peer", "1")
	add(4, 1, leaderChanged, "from_nodes", "[3]", "to_nodes", "[1]", "partition_count", "5")
	add(5, 1, leaderChanged, "from_nodes", "[3]", "to_nodes", "[2]", "partition_count", "4")
	add(5, 2, leaderChanged, "from_nodes", "[3]", "to_nodes", "[1 2]", "partition_count", "9")
	add(6, 2, leaderChanged, "from_nodes", "[1]", "to_nodes", "[3]", "partition_count", "1")
	add(20, 2, leaderChanged, "from_nodes", "[1]", "to_nodes", "[3]", "partition_count", "2")
	add(40, 1, "group.rebalanced", "group", "{nodes}|", "members", "1")
	add(41, 1, "topic.deleted", "topic", "t") // lacks a required attribute
	add(42, 1, "unknown")
	add(50, 1, "replica.stalled", "phase", "commit")
	add(51, 1, "quorum.lost")
	add(51, 1, "replica.stalled", "phase", "election")
	add(52, 1, "replica.stalled", "phase", "commit")
	add(60, 1, "acl.deleted", "principal", "User:a", "acls", "ALLOW User:b from * to READ TOPIC:LITERAL:t")
	want := []string{
		"Nodes 1 and 2 lost the connection to node 3.",
		"Nodes 1 and 2 reconnected to node 3 after 1 s.",
		"Nodes 1 and 2 lost the connection to node 3.",
		"Node 3 lost the connection to node 1.",
		"Leadership of 9 partitions moved from node 3 to nodes 1 and 2.",
		"Leadership of 1 partition moved from node 1 to node 3.",
		"Leadership of 2 partitions moved from node 1 to node 3.",
		"User:a created ACLs.",
		"User:a created ACLs.",
		"Group {nodes}| rebalanced and has 1 member.",
		"Node 1 reported: some text (topic t).",
		"Node 1 reported: some text.",
		"Operations stalled on node 1: commit, election.",
		"Node 1 lost the metadata quorum.",
		"User:a deleted ACLs: ALLOW User:b from * to READ TOPIC:LITERAL:t.",
	}
	var got []string
	for _, row := range slices.Backward(buildTimeline(records)) {
		got = append(got, strings.ReplaceAll(row.Sentence, "\u00a0", " "))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestMovesDoNotDisplaceRecoveryFromOverview(t *testing.T) {
	records := []eventRecord{{history.Event{Kind: "node.recovered", Attrs: []history.Attr{{Key: "peer", Value: "3"}}}, 1}}
	for i := range int64(20) { // two moves every ten seconds
		partition := history.Attr{Key: "partition", Value: fmt.Sprint("t-", i)}
		move := history.Event{At: 10_000 * (1 + i/2), Kind: "partition.moving", Attrs: []history.Attr{partition}}
		records = append(records, eventRecord{move, 1})
	}

	var got []string
	for _, row := range overviewEvents(buildTimeline(records)) {
		got = append(got, row.Sentence)
	}
	want := []string{"Node 1 started to reassign partitions t-18 and t-19.", "Node 1 reconnected to node 3."}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
