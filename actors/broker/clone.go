package broker

import (
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/actors/node"
)

// checkNotClone returns an error if an earlier run was permanently rejected as a clone. It precedes
// the opening of the store, because every run makes the copy appear more recent to the peers.
func (b *Broker) checkNotClone() error {
	if !startup.RejectedClone.IsSet(b.config.DataDir) {
		return nil
	}
	return fmt.Errorf("the data directory %s was rejected as a clone of a running node: to add a node, use "+
		"another node.id and an empty directory; if the other process has stopped permanently and this directory "+
		"must take its place, run troupe storage unmark-clone --dir %[1]s", b.config.DataDir)
}

// markIfClone marks the data directory if the fatal error permanently rejects it as a clone.
func (b *Broker) markIfClone(fatal error) {
	if clone, ok := errors.AsType[node.CloneError](fatal); !ok || !clone.Permanent {
		return
	}

	if err := startup.RejectedClone.Set(b.config.DataDir); err != nil {
		b.nodeConfig.Logger.Error("failed to mark the data directory as a clone; do not restart this node",
			"dir", b.config.DataDir, "error", err)
	}
}
