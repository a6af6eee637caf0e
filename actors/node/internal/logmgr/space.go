package logmgr

import (
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// DiskConfig configures the free space reserve and the slow sync threshold. The zero value disables
// both.
type DiskConfig struct {
	Watermarks diskspace.Watermarks
	// BallastBytes is the initial size of a file that shrinks when the disk is completely full.
	BallastBytes int64
	SlowSync     time.Duration // a sync that takes longer is reported
	// DisableExtents stores all records in Badger.
	DisableExtents bool
	// ErasureDeadline is the time within which deleted records leave the disk, or 0 for no limit.
	ErasureDeadline time.Duration
}

const (
	spaceCheckInterval  = 100 * time.Millisecond // interval between free space checks
	spaceResendInterval = 5 * time.Second        // periodic resend, in case a report was lost
	ballastInterval     = time.Second            // short, because the write buffers cannot grow before the ballast
)

// WriteBacklog reports the bytes queued for writing.
type WriteBacklog interface{ UnwrittenBytes() int64 }

// SpaceOptions configures a SpaceMonitor.
type SpaceOptions struct {
	Disk   DiskConfig
	Dir    string // data directory
	Store  storage.Store
	Writer WriteBacklog
}

// SpaceMonitor tracks the disk space level of this node and its peers. It is safe for concurrent
// use.
//
// A node's free space also affects the decisions of its peers. They must not transfer leaderships
// to a node that rejects writes, or send entries that a full node would drop. A compaction
// replicates its output, so the leader needs the headroom of every replica. The nodes exchange this
// state directly, so it is available without a metadata quorum.
type SpaceMonitor struct {
	nodeCtx       *nodectx.Node
	options       SpaceOptions
	level         atomic.Uint32
	free          atomic.Int64
	total         atomic.Int64
	low           nodectx.NodeSet // peers whose disk is low or full
	full          nodectx.NodeSet // peers whose disk is full
	noImports     nodectx.NodeSet // nodes, including this one, that cannot receive mirrored records
	lastBroadcast time.Time       // accessed only by Run
	logged        diskspace.Level // last level logged; accessed only by Run
	reservations  reservations
}

// NewSpaceMonitor returns a SpaceMonitor after an initial space check.
func NewSpaceMonitor(nodeCtx *nodectx.Node, o SpaceOptions) *SpaceMonitor {
	s := &SpaceMonitor{nodeCtx: nodeCtx, options: o}
	s.refreshLevel()
	return s
}

// RegisterRPCs registers the handler for the peers' disk space reports.
func (s *SpaceMonitor) RegisterRPCs(t *rpc.Registry) { spaceRPC.Handle(t, s.handleSpaceReport) }

// LocalLevel returns the space level of the local disk.
func (s *SpaceMonitor) LocalLevel() diskspace.Level { return diskspace.Level(s.level.Load()) }

// Free returns the free bytes on the local disk as of the last check.
func (s *SpaceMonitor) Free() int64 { return s.free.Load() }

// Reserve returns the free bytes that the node requires to accept writes, or to resume them.
func (s *SpaceMonitor) Reserve() int64 {
	if s.LocalLevel() != diskspace.OK {
		return s.options.Disk.Watermarks.ResumeThreshold(s.total.Load())
	}
	return s.options.Disk.Watermarks.LowThreshold(s.total.Load())
}

// IsPeerFull reports whether a peer's disk is full, in which case the peer drops entries and
// snapshots.
func (s *SpaceMonitor) IsPeerFull(id metadata.NodeID) bool { return s.full.Has(id) }

// Run monitors the local disk until the node stops.
func (s *SpaceMonitor) Run() { s.nodeCtx.Every(spaceCheckInterval, s.checkAndBroadcast) }

// checkAndBroadcast refreshes the level and reports it to the peers on change and periodically. The
// OK level is also resent, because a peer that missed it would never resume replication to this
// node.
func (s *SpaceMonitor) checkAndBroadcast(now time.Time) {
	before := s.LocalLevel()
	level := s.refreshLevel()

	hadImportSpace := !s.noImports.Has(s.nodeCtx.ID)
	hasImportSpace := s.CheckRestoreSpace() == nil
	s.noImports.Set(s.nodeCtx.ID, !hasImportSpace)

	changed := level != before || hasImportSpace != hadImportSpace
	if changed || now.Sub(s.lastBroadcast) >= spaceResendInterval {
		s.lastBroadcast = now
		s.broadcast()
	}

	if level != s.logged {
		s.logged = level
		s.logLevelChange(level)
	}
}

// MaintainBallast restores or enlarges the ballast whenever the level is OK, until the node stops.
func (s *SpaceMonitor) MaintainBallast() {
	b, ok := s.options.Store.(storage.BallastRestorer)
	if !ok || s.options.Disk.BallastBytes == 0 {
		return
	}

	s.nodeCtx.Every(ballastInterval, func(time.Time) {
		if s.LocalLevel() != diskspace.OK {
			return
		}
		if err := b.RestoreBallast(); err != nil {
			s.nodeCtx.Log.Warn("failed to create ballast file", "error", err)
		}
	})
}

// LogStall logs the start or end of a slow disk sync.
func LogStall(log *slog.Logger, st groupcommit.Stall) {
	attributes := []any{"elapsed", st.Elapsed, "writes", st.Writes, "bytes", st.Bytes, "queued_bytes", st.QueuedBytes}
	if st.Ended {
		log.Warn("slow disk sync completed", attributes...)
		return
	}
	log.Warn("slow disk sync in progress; writes that need this disk are delayed",
		append(attributes, "event", "disk.slow")...)
}

// refreshLevel recomputes the level from the free space minus the queued writes.
func (s *SpaceMonitor) refreshLevel() diskspace.Level {
	space := s.options.Store.DiskSpace()
	free := space.Free - s.options.Writer.UnwrittenBytes()
	level := s.options.Disk.Watermarks.NextLevel(s.LocalLevel(), free, space.Total)

	s.level.Store(uint32(level))
	s.free.Store(space.Free)
	s.total.Store(space.Total)
	return level
}

// broadcast sends the local space report to all connected peers without waiting.
func (s *SpaceMonitor) broadcast() {
	for _, notify := range s.peerNotifications() {
		s.nodeCtx.StartTask(notify)
	}
}

// logLevelChange logs a transition to the given space level.
func (s *SpaceMonitor) logLevelChange(level diskspace.Level) {
	space := s.options.Store.DiskSpace()
	marks := s.options.Disk.Watermarks
	attributes := []any{
		"free", space.Free, "watermark", marks.LowThreshold(space.Total), "size", space.Total, "dir", s.options.Dir,
	}
	if level != diskspace.OK {
		attributes = append(attributes, "needed", marks.ResumeThreshold(space.Total),
			"settings", "disk.free.min.bytes, disk.free.min.percent")
	}

	switch level {
	case diskspace.OK:
		s.nodeCtx.Log.Info("disk space recovered; accepting writes",
			append(attributes, "event", "disk.recovered")...)
	case diskspace.Low:
		s.nodeCtx.Log.Warn("disk is nearly full; rejecting writes and transferring leaderships until space is freed",
			append(attributes, "event", "disk.low")...)
	case diskspace.Full:
		s.nodeCtx.Log.Error("disk is full; replication to this node is paused until space is freed",
			append(attributes, "event", "disk.full")...)
	}
}

// peerNotifications returns one function per connected peer that sends it the current space report.
func (s *SpaceMonitor) peerNotifications() (all []func()) {
	for _, peer := range s.nodeCtx.Peers() {
		if s.nodeCtx.Transport.Up(peer) {
			all = append(all, func() { s.NotifyPeer(peer) })
		}
	}
	return all
}

// NotifyPeer sends the local space report to a peer, for example after it reconnects.
func (s *SpaceMonitor) NotifyPeer(peer metadata.NodeID) {
	rpc.Notify(s.nodeCtx, peer, spaceRPC, spaceReport{
		level:     s.LocalLevel(),
		headroom:  s.compactionHeadroom(false),
		reserved:  s.reservations.localBytes(),
		noImports: s.noImports.Has(s.nodeCtx.ID),
	})
}

// handleSpaceReport records a peer's disk space report.
func (s *SpaceMonitor) handleSpaceReport(from metadata.NodeID, w spaceReport) (empty rpc.Empty, err error) {
	s.low.Set(from, w.level >= diskspace.Low)
	s.full.Set(from, w.level >= diskspace.Full)
	s.noImports.Set(from, w.noImports)
	s.reservations.updatePeer(from, w)
	return empty, nil
}

// IsLow reports whether a node has too little free space to lead.
func (s *SpaceMonitor) IsLow(id metadata.NodeID) bool {
	if id == s.nodeCtx.ID {
		return !s.HasSpace()
	}
	return s.low.Has(id)
}

// HasSpace reports whether the node has enough free space to accept producer and coordinator
// writes.
func (s *SpaceMonitor) HasSpace() bool { return s.LocalLevel() == diskspace.OK }

// HasImportSpace reports whether a node can receive mirrored records. They stop at the same margin
// above the reserve as restored records.
func (s *SpaceMonitor) HasImportSpace(id metadata.NodeID) bool { return !s.noImports.Has(id) }

// CheckRestoreSpace returns an error if the local disk has too little free space to receive more
// restored records.
func (s *SpaceMonitor) CheckRestoreSpace() error {
	space := s.options.Store.DiskSpace()
	free := space.Free - s.options.Writer.UnwrittenBytes()
	needed := s.options.Disk.Watermarks.RestoreThreshold(space.Total)
	if space.Total == 0 || needed == 0 || free >= needed {
		return nil
	}
	return fmt.Errorf("node %d has %d MiB of free disk space, and a restore must leave %d MiB so that other topics "+
		"remain writable: add or free disk space", s.nodeCtx.ID, max(free, 0)>>20, needed>>20)
}

// compactionHeadroom returns the bytes that log compaction may write: normally the free space above
// the watermark. If the local or a peer's disk is low, compaction may be the only way to free
// space, so it gets up to 1/8 of the watermark, but never enough to reach the full level.
func (s *SpaceMonitor) compactionHeadroom(low bool) int64 {
	space := s.options.Store.DiskSpace()
	mark := s.options.Disk.Watermarks.LowThreshold(space.Total)
	if space.Total == 0 || mark == 0 {
		return math.MaxInt64
	}

	free := space.Free - s.options.Writer.UnwrittenBytes()
	if low {
		// A disk becomes full below half of the watermark, and remains full until 5/8 of it is
		// free. The allowance stops at the higher of these two limits.
		return min(mark/8, free-mark*5/8)
	}
	return free - mark
}

// ConsumesDiskSpace reports whether m carries partition entries or a partition snapshot.
func ConsumesDiskSpace(raftGroup storage.RaftGroupID, m *raftpb.Message) bool {
	if raftGroup == metadata.MetaRaftGroup {
		return false // exempt, because deleting a topic requires a metadata write
	}
	hasEntries := m.GetType() == raftpb.MsgApp && len(m.GetEntries()) > 0
	return hasEntries || m.GetType() == raftpb.MsgSnap
}
