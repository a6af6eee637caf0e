package host

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// distantLeader is the leader of _schemas. Its responses take latency.
type distantLeader struct {
	Cluster
	latency time.Duration
}

func (*distantLeader) Leadership(storage.RaftGroupID) clusterinfo.LeaderAndISR {
	return clusterinfo.LeaderAndISR{Known: true, Node: 2}
}

func (l *distantLeader) Call(ctx context.Context, _ metadata.NodeID, _ string, _ []byte) ([]byte, error) {
	select {
	case <-time.After(l.latency):
		return readRPC.Response.Encode(ReadResult{})
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestReadTimeoutAdaptsToSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
		defer node.Stop()
		schemas := &metadata.Topic{Name: metadata.Schemas, Partitions: []*metadata.Partition{{}}}
		node.SetImage(&metadata.Image{Topics: map[string]*metadata.Topic{schemas.Name: schemas}})
		leader := &distantLeader{}
		log := NewLog(node, leader, leader, nil)

		type outcome struct {
			seconds   float64
			succeeded bool
		}
		var got []outcome
		for _, seconds := range []time.Duration{10, 10, 10, 10, 1000, 1000, 0, 1000} {
			leader.latency = seconds * time.Second
			start := time.Now()
			_, err := log.Read(Position{}, false)
			got = append(got, outcome{seconds: time.Since(start).Seconds(), succeeded: err == nil})
		}

		want := []outcome{
			{3, false}, {6, false}, {10, true}, {10, true}, // A slow link is reached.
			{12, false}, {12, false}, // The timeout is bounded.
			{0, true}, {3, false}, // A fast response restores the base timeout.
		}
		if !slices.Equal(got, want) {
			t.Errorf("got reads %v, want %v", got, want)
		}
	})
}
