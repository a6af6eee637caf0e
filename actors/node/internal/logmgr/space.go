package logmgr

import (
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// Disk is how much of its disk a node leaves free, and when it is slow. The zero value leaves
// nothing and is never slow.
type Disk struct {
	Watermarks diskspace.Watermarks
	// BallastBytes is the size of a file that only takes space: a node whose disk filled up all the
	// same gives it up to start.
	BallastBytes int64
	SlowSync     time.Duration // a sync that takes longer is reported
}

const (
	spaceEvery = 100 * time.Millisecond // between two looks at the disk
	spaceAgain = 5 * time.Second        // the peers are told again, should a word have been lost
)

// SpaceOptions are what a Space looks at.
type SpaceOptions struct {
	Disk      Disk
	Dir       string // of the data, for the log
	Store     storage.Store
	Unwritten func() int64 // bytes that wait for the disk
}

// Space is how full this node's disk is, and what the peers said of theirs. Safe for any goroutine.
type Space struct {
	here    *nodectx.Node
	options SpaceOptions
	level   atomic.Uint32
	free    atomic.Int64
	low     nodectx.NodeSet // peers whose disk is low or full
	full    nodectx.NodeSet // of them
	told    time.Time       // when the peers were told last; Watch's
	logged  diskspace.Level // the level that the log told of last; Watch's
	claims  claims
}

// NewSpace makes the Space of a node, and looks at its disk.
func NewSpace(here *nodectx.Node, o SpaceOptions) *Space {
	s := &Space{here: here, options: o}
	s.look()
	return s
}

// Answer has the room answer what other nodes tell of their disks.
func (s *Space) Answer(t *rpc.Registry) { spaceQuestion.Handle(t, s.hear) }

// Own is how full this node's disk is.
func (s *Space) Own() diskspace.Level { return diskspace.Level(s.level.Load()) }

// Free is how many bytes are left on this node's disk.
func (s *Space) Free() int64 { return s.free.Load() }

// PeerFull reports whether a peer's disk is full, so that it takes nothing that needs space.
func (s *Space) PeerFull(id metadata.NodeID) bool { return s.full.Has(id) }

// Watch looks at the disk until the node stops.
func (s *Space) Watch() { s.here.Every(spaceEvery, s.watch) }

// watch looks at the disk, and tells the peers what has changed, or again what is so. That there is
// space is told again, too: a peer that missed it would send this node nothing more.
func (s *Space) watch(now time.Time) {
	before := s.Own()
	level := s.look()
	if level != before || now.Sub(s.told) >= spaceAgain {
		s.told = now
		s.tell()
	}
	if level != s.logged {
		s.logged = level
		s.log(level)
	}
}

// KeepBallast has the file made that is given up when a full disk keeps the node from starting,
// once there is space for it.
func (s *Space) KeepBallast() {
	b, ok := s.options.Store.(storage.BallastRestorer)
	if !ok || s.options.Disk.BallastBytes == 0 {
		return
	}
	s.here.Every(spaceAgain, func(time.Time) {
		if s.Own() != diskspace.Ample {
			return
		}
		if err := b.RestoreBallast(); err != nil {
			s.here.Log.Warn("the ballast file could not be made", "error", err)
		}
	})
}

// LogStall writes to the log that the disk is slow, or was.
func LogStall(log *slog.Logger, st groupcommit.Stall) {
	attributes := []any{"took", st.Took, "writes", st.Writes, "bytes", st.Bytes, "bytes_behind", st.Behind}
	if st.Ended {
		log.Warn("the disk was slow: what waited for this sync is written", attributes...)
		return
	}
	log.Warn("the disk is slow: a sync has not ended, and everything this node acknowledges waits for it", attributes...)
}

// look sets the level by what is free, less what is on its way to the disk.
func (s *Space) look() diskspace.Level {
	room := s.options.Store.DiskSpace()
	free := room.Free - s.options.Unwritten()
	level := s.options.Disk.Watermarks.Next(s.Own(), free, room.Total)
	s.level.Store(uint32(level))
	s.free.Store(room.Free)
	return level
}

// tell tells the peers how full this node's disk is.
func (s *Space) tell() {
	for _, tell := range s.tellings() {
		s.here.StartTask(tell)
	}
}

// log writes to the log that a level has begun.
func (s *Space) log(level diskspace.Level) {
	room, marks := s.options.Store.DiskSpace(), s.options.Disk.Watermarks
	attributes := []any{"free", room.Free, "mark", marks.Mark(room.Total), "size", room.Total, "dir", s.options.Dir}
	if level != diskspace.Ample {
		attributes = append(attributes, "needed", marks.Needed(room.Total), "settings", "disk.free.min.bytes, disk.free.min.percent")
	}
	switch level {
	case diskspace.Ample:
		s.here.Log.Info("the disk has space again: writes are taken", attributes...)
	case diskspace.Low:
		s.here.Log.Warn("the disk is nearly full: writes are refused and leaderships are handed over until there is space", attributes...)
	case diskspace.Full:
		s.here.Log.Error("the disk is full: this node follows no leader any more until there is space", attributes...)
	}
}

// tellings tell one peer each how full this node's disk is now.
func (s *Space) tellings() (all []func()) {
	for _, peer := range s.here.Peers() {
		if s.here.Transport.Up(peer) {
			all = append(all, func() { s.Tell(peer) })
		}
	}
	return all
}

// Tell tells a peer how full this node's disk is, as when it was linked anew.
func (s *Space) Tell(peer metadata.NodeID) {
	rpc.Notify(s.here, peer, spaceQuestion, word{s.Own(), s.spare(false), s.claims.own()})
}

// hear takes a peer's word about its disk.
func (s *Space) hear(from metadata.NodeID, w word) (none rpc.Empty, err error) {
	s.low.Set(from, w.level >= diskspace.Low)
	s.full.Set(from, w.level >= diskspace.Full)
	s.claims.hear(from, w)
	return none, nil
}

// Low reports whether the disk of a node has too little room for it to lead.
func (s *Space) Low(id metadata.NodeID) bool {
	if id == s.here.ID {
		return !s.Roomy()
	}
	return s.low.Has(id)
}

// Roomy reports whether records of producers and groups are taken.
func (s *Space) Roomy() bool { return s.Own() == diskspace.Ample }

// spare is how many bytes may be written to free others: those above the mark. When a disk is low,
// this one or a peer's, it is an eighth of the mark, for then nothing else may free any; this one
// does not become full by it.
func (s *Space) spare(low bool) int64 {
	room := s.options.Store.DiskSpace()
	mark := s.options.Disk.Watermarks.Mark(room.Total)
	if room.Total == 0 || mark == 0 {
		return math.MaxInt64
	}
	free := room.Free - s.options.Unwritten()
	if low {
		return min(mark/8, free-mark*5/8)
	}
	return free - mark
}

// Bulky reports whether a message brings what takes space.
func Bulky(raftGroup storage.RaftGroupID, m *raftpb.Message) bool {
	if raftGroup == metadata.MetaRaftGroup {
		return false // without metadata no topic could be deleted
	}
	return m.GetType() == raftpb.MsgSnap || m.GetType() == raftpb.MsgApp && len(m.GetEntries()) > 0
}
