package status

import (
	"log/slog"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/node/internal/eventlog"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// LogPeerState logs a change of a peer connection. graceful is true if the peer announced a shutdown.
func (o *Observer) LogPeerState(peer metadata.NodeID, up, graceful bool) {
	n := o.nodeCtx
	switch {
	case n.Stopped(): // this node is closing its own connections
	case up:
		o.peerEvents.Connected(n.Log, n.Now(), peer)
	case slices.Contains(n.Peers(), peer):
		o.peerEvents.Disconnected(n.Log, n.Now(), n.Image(), peer, graceful)
	}
}

// maxPartitionScanInterval bounds the delay for changes that fire no signal, such as a resignation.
const maxPartitionScanInterval = 10 * time.Second

// newPartitionLogger returns a function to call periodically, which logs availability and leader
// changes. It skips the scan while all partitions are healthy and no leadership was announced.
func (o *Observer) newPartitionLogger() func(now time.Time) {
	var (
		tracker  eventlog.Partitions
		changed  <-chan struct{}
		nextScan time.Time
	)

	return func(now time.Time) {
		select {
		case <-changed:
			nextScan = now
		default:
		}

		if now.Before(nextScan) || o.Leaders.Draining() || !o.nodeCtx.Log.Enabled(o.nodeCtx.Context, slog.LevelError) {
			return
		}

		// Subscribe before the scan, so that a change during the scan causes another one.
		changed = o.Leaders.Updates().Changed()
		if healthy := tracker.Observe(o.nodeCtx.Log, now, o.localSnapshot()); healthy {
			nextScan = now.Add(maxPartitionScanInterval)
		}
	}
}
