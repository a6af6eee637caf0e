package nodetest

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Node is a running node, in this process or another.
type Node struct {
	ID       int32
	Progress func(context.Context) (adminapi.Progress, error)
}

// InProcess returns the Node for the Progress method of a node in this process.
func InProcess(id int32, progress func() adminapi.Progress) Node {
	return Node{ID: id, Progress: func(context.Context) (adminapi.Progress, error) { return progress(), nil }}
}

// WaitCaughtUp waits until each of the followers has durably stored and applied the acknowledged
// metadata changes, and the acknowledged writes to its replicas of the given topics. Without
// topics, it waits only for the metadata. Producers may continue; their later writes are not
// awaited.
//
// A leader applies a write before it acknowledges it, so the target is the highest applied index in
// cluster. The caller must therefore wait before it stops a leader, not after.
func WaitCaughtUp(t testing.TB, cluster, followers []Node, topics ...string) {
	t.Helper()

	target := highestIndexes(t, cluster, topics)
	for _, n := range followers {
		polltest.Eventually(t, fmt.Sprintf("wait for node %d to catch up", n.ID), func(ctx context.Context) error {
			progress, err := n.Progress(ctx)
			if err != nil {
				return err
			}
			return target.checkReached(progress)
		})
	}
}

// indexes holds the applied indexes that a follower must reach.
type indexes struct {
	metadata uint64
	byGroup  map[uint64]uint64
}

// highestIndexes returns the highest applied index of the metadata and of each partition of the
// topics.
func highestIndexes(t testing.TB, cluster []Node, topics []string) indexes {
	t.Helper()

	highest := indexes{byGroup: make(map[uint64]uint64)}
	found := make(map[string]bool)
	for _, n := range cluster {
		var progress adminapi.Progress
		polltest.Eventually(t, fmt.Sprintf("read the progress of node %d", n.ID), func(ctx context.Context) (err error) {
			progress, err = n.Progress(ctx)
			return err
		})

		highest.metadata = max(highest.metadata, progress.MetadataIndex)
		for _, r := range progress.Replicas {
			if slices.Contains(topics, r.Topic) {
				highest.byGroup[r.RaftGroup] = max(highest.byGroup[r.RaftGroup], r.Applied)
				found[r.Topic] = true
			}
		}
	}

	// A misspelled name would otherwise turn the wait into a no-op.
	for _, topic := range topics {
		if !found[topic] {
			t.Fatalf("wait for the replicas of topic %q: no running node has one", topic)
		}
	}
	return highest
}

// checkReached returns an error that names the first replica that is behind.
func (want indexes) checkReached(got adminapi.Progress) error {
	// Until then, the node may not know all of its replicas.
	if got.MetadataIndex < want.metadata {
		return fmt.Errorf("the metadata is at index %d, want %d", got.MetadataIndex, want.metadata)
	}

	for _, r := range got.Replicas {
		if index := want.byGroup[r.RaftGroup]; r.Applied < index {
			return fmt.Errorf("%s-%d is at index %d, want %d", r.Topic, r.Partition, r.Applied, index)
		}
	}
	return nil
}
