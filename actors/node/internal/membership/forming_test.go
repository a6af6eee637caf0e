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
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// A cluster begins at levels that every founder's build supports: one that does not would apply the
// metadata's commands in another way than the others, and could not register.
func TestAClusterBeginsAtWhatAllFoundersSupport(t *testing.T) {
	// as they are told by one of the first builds, this one, and the next one
	var first, same, next handshake
	for said, h := range map[string]*handshake{
		`{"Node":2,"Incarnation":102,"Peers":"1,2,3"}`:                                                   &first,
		`{"Node":2,"Incarnation":102,"Features":{"troupe.version":{"Min":1,"Max":99},"more":{"Min":1}}}`: &next,
	} {
		if err := json.Unmarshal([]byte(said), h); err != nil {
			t.Fatal(err)
		}
	}
	body, err := json.Marshal(handshake{Node: 2, Features: metadata.Features})
	if err != nil || json.Unmarshal(body, &same) != nil {
		t.Fatal(err)
	}
	newest := metadata.LatestLevels()
	if len(newest) == 0 {
		t.Fatal("this build has no level to begin at")
	}
	for name, c := range map[string]struct {
		two, three *handshake
		want       map[string]int16
	}{
		"all of this build":                 {&same, &same, newest},
		"one of the next":                   {&same, &next, newest},
		"one of the first":                  {&same, &first, nil},
		"two of the first":                  {&first, &first, nil},
		"one of the first, one of the next": {&first, &next, nil},
		"one that did not tell":             {&same, nil, nil},
	} {
		told := map[metadata.NodeID]handshake{}
		for id, h := range map[metadata.NodeID]*handshake{2: c.two, 3: c.three} {
			if h != nil {
				told[id] = *h
			}
		}
		if got := commonFeatureLevels([]metadata.NodeID{2, 3}, told); !maps.Equal(got, c.want) {
			t.Errorf("%s: begins at %v, want %v", name, got, c.want)
		}
	}
	if got := commonFeatureLevels(nil, nil); !maps.Equal(got, newest) {
		t.Errorf("a cluster of one begins at %v, want %v", got, newest)
	}
}

// A founder that died before it registered is waited for a while and not for ever, and the log says
// which it is.
func TestAFounderThatNeverRegisters(t *testing.T) {
	var log strings.Builder
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.NewTextHandler(&log, nil))})
	m := New(nodeCtx, Options{})
	image := *nodeCtx.Image()
	image.ClusterID, image.Nodes = "c", map[metadata.NodeID]*metadata.Node{1: {ID: 1}, 2: {ID: 2}}
	image.Meta = &metadata.Partition{}
	for id := range metadata.NodeID(3) {
		image.Meta.Replicas = append(image.Meta.Replicas, metadata.Replica{Node: id + 1, Bootstrap: true})
	}
	nodeCtx.SetImage(&image)
	m.serving = nodeCtx.Now().Add(-formationTimeout / 2)
	short, cancel := context.WithCancel(context.Background())
	cancel()
	for range 3 {
		if err := m.AwaitFormed(short); err == nil || !strings.Contains(err.Error(), "[3]") {
			t.Errorf("half of the time is over: %v", err)
		}
	}
	if said := log.String(); strings.Count(said, "\n") != 1 || !strings.Contains(said, "topics wait") || !strings.Contains(said, "nodes=[3]") {
		t.Errorf("the log says %q", said)
	}
	log.Reset()
	m.serving = nodeCtx.Now().Add(-formationTimeout)
	for range 3 {
		if err := m.AwaitFormed(short); err != nil {
			t.Errorf("the time is over: %v", err)
		}
	}
	if said := log.String(); strings.Count(said, "\n") != 1 || !strings.Contains(said, "created without") || !strings.Contains(said, "nodes=[3]") {
		t.Errorf("the log says %q", said)
	}
}

// What is waited for is told every few seconds.
func TestReminders(t *testing.T) {
	r, now := logThrottle{}, time.Unix(1000, 0)
	for _, c := range []struct {
		after   time.Duration
		givenUp bool
		due     bool
	}{{0, false, true}, {waitLogInterval - 1, false, false}, {waitLogInterval, false, true}, {waitLogInterval, true, true}, {2 * waitLogInterval, true, false}, {9 * waitLogInterval, false, false}} {
		if due := r.shouldLog(now.Add(c.after), c.givenUp); due != c.due {
			t.Errorf("after %v, given up %v: %v", c.after, c.givenUp, due)
		}
	}
}
