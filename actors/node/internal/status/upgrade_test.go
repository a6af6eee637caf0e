package status

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// The upgrade guide waits for a healthy status after each node, and older nodes assess it too.
func TestHarmlessProblemFromNewerPeerIsHealthy(t *testing.T) {
	const futureKind = "future-notice"

	// Rename a harmless kind in the encoded report of a real observer.
	newer := newJoinedObserver()
	newer.StartupFile = stubStartupFile{failure: "some detail"}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // the stub coordinator never responds
	encoded, err := metadata.Marshal(newer.buildReport(ctx))
	if err != nil {
		t.Fatal(err)
	}
	encoded = bytes.ReplaceAll(encoded, []byte(clusterhealth.StartupFileFailed), []byte(futureKind))

	older := newObserverWithPeer(func(context.Context) ([]byte, error) { return encoded, nil })
	health := older.Health(t.Context())

	if !health.Healthy {
		t.Errorf("got an unhealthy cluster with problems %+v, want a healthy one", health.Problems)
	}
	isListed := func(p clusterhealth.Problem) bool { return p.Kind == futureKind && p.Reason == "some detail" }
	if !slices.ContainsFunc(health.Problems, isListed) {
		t.Errorf("got problems %+v, want %s with its detail", health.Problems, futureKind)
	}
}
