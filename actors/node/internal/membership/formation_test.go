package membership

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// A cluster must start at feature levels that all initial members support. Otherwise a member would
// apply commands differently and could not register.
func TestCommonFeatureLevels(t *testing.T) {
	// Handshakes of the earliest, the current and a future version.
	var first, same, next handshake
	for text, h := range map[string]*handshake{
		`{"Node":2,"Incarnation":102,"Peers":"1,2,3"}`:                                                   &first,
		`{"Node":2,"Incarnation":102,"Features":{"troupe.version":{"Min":1,"Max":99},"more":{"Min":1}}}`: &next,
	} {
		if err := json.Unmarshal([]byte(text), h); err != nil {
			t.Fatal(err)
		}
	}
	body, err := json.Marshal(handshake{Node: 2, Features: metadata.Features})
	if err != nil || json.Unmarshal(body, &same) != nil {
		t.Fatal(err)
	}
	newest := metadata.LatestLevels()
	if len(newest) == 0 {
		t.Fatal("this version defines no feature levels")
	}
	for name, c := range map[string]struct {
		two, three *handshake
		want       map[string]int16
	}{
		"all peers on the current build":        {&same, &same, newest},
		"one peer on a newer build":             {&same, &next, newest},
		"one peer on the oldest build":          {&same, &first, nil},
		"two peers on the oldest build":         {&first, &first, nil},
		"peers on the oldest and a newer build": {&first, &next, nil},
		"missing handshake":                     {&same, nil, nil},
	} {
		handshakes := map[metadata.NodeID]handshake{}
		for id, h := range map[metadata.NodeID]*handshake{2: c.two, 3: c.three} {
			if h != nil {
				handshakes[id] = *h
			}
		}
		if got := commonFeatureLevels([]metadata.NodeID{2, 3}, handshakes); !maps.Equal(got, c.want) {
			t.Errorf("%s: got levels %v, want %v", name, got, c.want)
		}
	}
	if got := commonFeatureLevels(nil, nil); !maps.Equal(got, newest) {
		t.Errorf("single node: got levels %v, want %v", got, newest)
	}
}

// The wait for an initial member that never registers is bounded, and the log names the member.
func TestFormationWaitTimesOut(t *testing.T) {
	var log strings.Builder
	nodeCtx := nodectx.New(nodectx.Options{
		ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.NewTextHandler(&log, nil)),
	})
	m := New(nodeCtx, Options{})
	image := *nodeCtx.Image()
	image.ClusterID, image.Nodes = "c", map[metadata.NodeID]*metadata.Node{1: {ID: 1}, 2: {ID: 2}}
	image.Meta = &metadata.Partition{}
	for id := range metadata.NodeID(3) {
		image.Meta.Replicas = append(image.Meta.Replicas, metadata.Replica{Node: id + 1, Bootstrap: true})
	}
	nodeCtx.SetImage(&image)
	m.servingSince = nodeCtx.Now().Add(-formationTimeout / 2)
	short, cancel := context.WithCancel(context.Background())
	cancel()
	for range 3 {
		if err := m.AwaitFormed(short); err == nil || !strings.Contains(err.Error(), "[3]") {
			t.Errorf("before the timeout: got %v, want an error that names node 3", err)
		}
	}
	if text := log.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "topic creation is waiting") ||
		!strings.Contains(text, "nodes=[3]") {
		t.Errorf("log = %q, want one warning about node 3", text)
	}
	log.Reset()
	m.servingSince = nodeCtx.Now().Add(-formationTimeout)
	for range 3 {
		if err := m.AwaitFormed(short); err != nil {
			t.Errorf("after the timeout: got %v, want nil", err)
		}
	}
	if text := log.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "creating topics without") ||
		!strings.Contains(text, "nodes=[3]") {
		t.Errorf("log = %q, want one warning about node 3", text)
	}
}

// A wait is logged once per interval, and once more after the timeout.
func TestLogThrottle(t *testing.T) {
	r, now := logThrottle{}, time.Unix(1000, 0)
	for _, c := range []struct {
		after    time.Duration
		timedOut bool
		due      bool
	}{
		{0, false, true}, {waitLogInterval - 1, false, false}, {waitLogInterval, false, true},
		{waitLogInterval, true, true}, {2 * waitLogInterval, true, false}, {9 * waitLogInterval, false, false},
	} {
		if due := r.shouldLog(now.Add(c.after), c.timedOut); due != c.due {
			t.Errorf("after %v, timed out %v: unexpected shouldLog = %v", c.after, c.timedOut, due)
		}
	}
}
