package handler

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
)

// weighed is a cluster that counts the looks at its disk.
type weighed struct {
	*guarded
	looks int
}

func (w *weighed) Disk(ctx context.Context) clusterinfo.DiskUsage {
	w.looks++
	return w.guarded.Disk(ctx)
}

// A look at the disk has the commit log written to the store, and every file measured.
func TestWhoMayNotAskHasNoDiskLookedAt(t *testing.T) {
	c := &weighed{guarded: &guarded{bounded: &bounded{operate(t, 3), 1000}}}
	c.rights = forbidding{}
	move := &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
		{Dir: "d", Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0}}}},
	}}
	moved := answer[*kmsg.AlterReplicaLogDirsResponse](t, c, alterReplicaLogDirs, move).Topics[0].Partitions[0].ErrorCode
	told := answer[*kmsg.DescribeLogDirsResponse](t, c, describeLogDirs, kmsg.NewPtrDescribeLogDirsRequest()).ErrorCode
	if denied := kerr.ClusterAuthorizationFailed.Code; moved != denied || told != denied || c.looks > 0 {
		t.Errorf("codes %d and %d, after %d looks at the disk", moved, told, c.looks)
	}
}
