package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
)

// diskCountingCluster counts the calls to Disk.
type diskCountingCluster struct {
	*stubCluster
	diskCalls int
}

func (c *diskCountingCluster) Disk() clusterinfo.DiskUsage {
	c.diskCalls++
	return c.stubCluster.Disk()
}

// Disk is expensive: it flushes the WAL to the store and measures every file.
func TestLogDirsUnauthorizedRequestSkipsDisk(t *testing.T) {
	c := &diskCountingCluster{stubCluster: &stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}}}
	c.authorizer = denyAuthorizer{}
	move := &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
		{Dir: "d", Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0}}}},
	}}
	alterCode := callHandler[*kmsg.AlterReplicaLogDirsResponse](t, c, alterReplicaLogDirs,
		move).Topics[0].Partitions[0].ErrorCode
	describeCode := callHandler[*kmsg.DescribeLogDirsResponse](t, c, describeLogDirs,
		kmsg.NewPtrDescribeLogDirsRequest()).ErrorCode
	if denied := kerr.ClusterAuthorizationFailed.Code; alterCode != denied || describeCode != denied ||
		c.diskCalls > 0 {
		t.Errorf("got codes %d and %d with %d Disk calls, want CLUSTER_AUTHORIZATION_FAILED and no calls",
			alterCode, describeCode, c.diskCalls)
	}
}
