package handler_test

import (
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// addUnreachableReplica raises the topic's replication factor to 2 with a replica that never joins the ISR.
func (c *cluster) addUnreachableReplica() {
	c.Helper()
	submit := func(command metadata.Command) {
		if r, err := c.node.Submit(c.ctx, command); err != nil || r.Err != nil {
			c.Fatal(err, r.Err)
		}
	}

	p := c.node.Image().Partition(c.topic, 0)
	node := metadata.Node{ID: 2, Incarnation: 2, Features: metadata.Features}
	submit(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: node}})
	submit(metadata.Command{AlterReplicas: &metadata.AlterReplicas{
		RaftGroup: p.RaftGroup, ExpectedReplicas: []storage.ReplicaID{p.Replicas[0].ID},
		Targets: p.TargetsForVoters([]metadata.NodeID{1, 2}),
	}})

	// The higher replication factor applies only when the move ends, so report that it has. The
	// index exceeds that of the leader's own reports.
	p = c.node.Image().Partition(c.topic, 0)
	finished := metadata.MembershipReport{
		RaftGroup: p.RaftGroup, Version: p.Version, Index: 1 << 40,
		Voters: []storage.ReplicaID{p.Replicas[0].ID, p.Replicas[1].ID},
	}
	submit(metadata.Command{ReportMembership: &metadata.ReportMembership{
		RaftGroups: []metadata.MembershipReport{finished},
	}})
}

func TestMinISRCappedAtReplicationFactor(t *testing.T) {
	c := newCluster(t, map[string]string{"min.insync.replicas": "2"})
	if err := kerr.ErrorForCode(c.produce(9, -1, batch.Build(newRecords(1))).ErrorCode); err != nil {
		t.Error(err)
	}
}

func TestConnectionLimitChangesAtRunTime(t *testing.T) {
	c := newCluster(t, nil)
	if code := c.alterConfig(kmsg.ConfigResourceTypeBroker, "1", "max.connections.per.ip.overrides",
		kmsg.IncrementalAlterConfigOpSet, "127.0.0.1:0"); code != 0 {
		t.Fatal(kerr.ErrorForCode(code))
	}
	conn, err := net.Dial("tcp", c.address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(polltest.Deadline())
	if _, err := conn.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("connection from a blocked address: got %v, want EOF", err)
	}
}

func TestCompressionLevelReducesStoredSize(t *testing.T) {
	c := newCluster(t, nil)
	record := batch.Record{Timestamp: time.Now().UnixMilli()}
	for i := range 2000 {
		record.Value = fmt.Appendf(record.Value, "user=%d page=%d status=%d\n", i*i%101, i*i*i%37, i%7)
	}
	storedBytes := func(codec, level string) int {
		configs := map[string]string{"compression.type": codec, "compression." + codec + ".level": level}
		for name, value := range configs {
			if err := c.setTopicConfig(name, value); err != nil {
				t.Fatal(err)
			}
		}
		p := c.produce(9, -1, batch.Build([]batch.Record{record}))
		if p.ErrorCode != 0 {
			t.Fatal(kerr.ErrorForCode(p.ErrorCode))
		}
		return len(c.fetch(12, p.BaseOffset, 1<<20).RecordBatches)
	}
	for codec, levels := range map[string][2]string{"gzip": {"1", "9"}, "lz4": {"9", "17"}, "zstd": {"-5", "22"}} {
		if low, high := storedBytes(codec, levels[0]), storedBytes(codec, levels[1]); high >= low {
			t.Errorf("%s levels %v: stored %d and %d bytes, want a decrease", codec, levels, low, high)
		}
	}
}
