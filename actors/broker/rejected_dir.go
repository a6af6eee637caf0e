package broker

import (
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/actors/node"
)

// checkDirNotRejected returns an error if an earlier run has marked the data directory as rejected.
// It precedes the opening of the store. Every run would make a clone appear more recent to its
// peers, and a second cluster would acknowledge writes until it is called again.
func (b *Broker) checkDirNotRejected() error {
	switch dir := b.config.DataDir; {
	case startup.RejectedClone.IsSet(dir):
		return fmt.Errorf("the data directory %s was rejected as a clone of a running node: to add a node, use "+
			"another node.id and an empty directory; if the other process has stopped permanently and this directory "+
			"must take its place, run troupe storage unmark-clone --dir %[1]s", dir)
	case startup.SecondCluster.IsSet(dir):
		return fmt.Errorf("the data directory %s holds a one-node cluster, but this node was called as a member of "+
			"another cluster: check data.dir and its mount; if the member's data is lost, move the directory aside, "+
			"run troupe cluster replace %d on the other cluster, then start this node with join; to run the one-node "+
			"cluster, stop the other cluster if it is obsolete, or use other ports, and delete the file %s in the "+
			"directory",
			dir, b.config.NodeID, startup.SecondCluster)
	}
	return nil
}

// markDirIfRejected marks the data directory if the fatal error must also prevent later starts.
func (b *Broker) markDirIfRejected(fatal error) {
	var mark startup.Mark
	switch clone, isClone := errors.AsType[node.CloneError](fatal); {
	case isClone && clone.Permanent:
		mark = startup.RejectedClone
	case errors.As(fatal, new(node.SecondClusterError)):
		mark = startup.SecondCluster
	default:
		return
	}

	if err := mark.Set(b.config.DataDir); err != nil {
		b.nodeConfig.Logger.Error("failed to mark the data directory as rejected; do not restart this node",
			"dir", b.config.DataDir, "mark", mark, "error", err)
	}
}
