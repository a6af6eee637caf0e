package handler

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestClusterWideCordonIsRejected(t *testing.T) {
	cordon := map[string]*string{configdef.CordonedLogDirs: new("*")}
	if checkPlacementSettings(t.Context(), newFakeCluster(t, 3), metadata.DefaultNode, cordon) == nil {
		t.Error("accepted a cluster-wide cordon")
	}
}
