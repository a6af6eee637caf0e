package membership

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// formingRounds is how often founders are greeted that have not told what their builds support.
const formingRounds = 10

// formingLevels returns the levels that the cluster begins at which this node forms: the highest
// that the builds of all founders support. A founder of an older build would apply the command that
// forms the cluster, and others after it, in another way than this one, and could not register.
func (m *Membership) formingLevels() map[string]int16 {
	told := make(map[metadata.NodeID]hello)
	if founding := m.greeting.Load(); founding != nil {
		maps.Copy(told, *founding)
	}
	var silent []metadata.NodeID
	for round := range formingRounds {
		silent = slices.DeleteFunc(m.here.ConfiguredPeers(), func(id metadata.NodeID) bool { _, known := told[id]; return known })
		if len(silent) == 0 || round > 0 && m.here.Wait(greetAgain, m.here.Stopping) == 0 {
			break
		}
		maps.Copy(told, m.greet(silent))
	}
	levels := beginAt(m.here.ConfiguredPeers(), told)
	if newest := metadata.LatestLevels(); !maps.Equal(levels, newest) {
		m.here.Log.Warn("the cluster begins below the newest feature levels, because a founder runs an older build or did not tell: raise them when all nodes run the new one",
			"levels", levels, "newest", newest, "silent", silent)
	}
	return levels
}

// beginAt returns the levels that a cluster begins at whose other founders told what their builds
// support. One that said nothing may be of any build.
func beginAt(founders []metadata.NodeID, told map[metadata.NodeID]hello) map[string]int16 {
	var builds []map[string]metadata.LevelRange
	for _, id := range founders {
		builds = append(builds, told[id].Features)
	}
	return metadata.CommonLevels(builds...)
}

// formedWithin is how long a node that lets clients in waits for the founders of its cluster before
// it has topics created without them; the supervisor gives those the replicas that they should have
// when more nodes come.
const formedWithin = time.Minute

// AwaitFormed waits until the founders of the cluster have registered, for as long as topics wait
// for them.
func (m *Membership) AwaitFormed(ctx context.Context) error {
	missing := m.here.Image().UnregisteredInitialNodes()
	if len(missing) == 0 {
		return nil
	}
	left := formedWithin - m.here.Now().Sub(m.serving)
	m.sayMissing(missing, left)
	if left <= 0 {
		return nil
	}
	wait, cancel := m.here.Timeout(ctx, left)
	defer cancel()
	err := m.here.WaitUntil(wait, &m.here.ImageChanged, func() bool {
		return m.here.Image().ClusterID != "" && len(m.here.Image().UnregisteredInitialNodes()) == 0
	})
	if err != nil && ctx.Err() != nil {
		return protocol.Errorf(kerr.RequestTimedOut, "the cluster is still forming: nodes %v have founded it and are not registered yet", m.here.Image().UnregisteredInitialNodes())
	}
	return nil
}

// sayMissing tells the operator which founders topics wait for, or are created without.
func (m *Membership) sayMissing(missing []metadata.NodeID, left time.Duration) {
	switch {
	case !m.unregistered.due(m.here.Now(), left <= 0):
	case left > 0:
		m.here.Log.Warn("topics wait for founders of the cluster that have not registered: start them, or in the place of one that is lost a node of its id with an empty data directory",
			"nodes", missing, "longest", left)
	default:
		m.here.Log.Warn("topics are created without founders of the cluster that have not registered, and get the replicas that they should have when those have come", "nodes", missing)
	}
}

// reminder says when something that lasts is told again: every few seconds while it is waited for,
// and once when that is given up.
type reminder struct {
	mu      sync.Mutex
	at      time.Time
	givenUp bool
}

func (r *reminder) due(now time.Time, givenUp bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.givenUp || !givenUp && !r.at.IsZero() && now.Sub(r.at) < waitReport {
		return false
	}
	r.at, r.givenUp = now, givenUp
	return true
}
