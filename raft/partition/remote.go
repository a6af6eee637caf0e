package partition

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/protocol/varint"
)

// RemoteState is the replicated state of a partition's remote log (ADR 26). Manifest covers every
// offset from the log start to LocalStart. The zero value describes a partition that never used
// tiered storage.
type RemoteState struct {
	Manifest   remotelog.Manifest // immutable
	LocalStart int64              // records below this offset were deleted from the replicas
	Cleared    int64              // Offset of the latest RemoteClear
	Used       bool               // the bucket may contain objects, even if Manifest is empty
}

// RemoteOp is the type of a RemoteUpdate.
type RemoteOp int8

// Remote log operations. The values are stored.
const (
	RemoteAdd       RemoteOp = 1 // adds Refs[0], a segment or manifest page whose upload has completed
	RemoteTrimLocal RemoteOp = 2 // deletes the local records below Offset, as far as they are uploaded
	RemoteClear     RemoteOp = 3 // deletes the remote records, unless the request with the ID Offset was executed
	RemoteAdopt     RemoteOp = 4 // initializes an empty partition with the manifest Refs and the log start Offset

	maxRemoteOp = RemoteAdopt
)

// RemoteUpdate is the content of a KindRemote entry. An update that no
// longer fits the state when it is applied has no effect.
type RemoteUpdate struct {
	Op     RemoteOp
	Offset int64
	Refs   remotelog.Manifest
}

func (u RemoteUpdate) encode() []byte {
	b := make([]byte, HeaderBytes)
	Header{Kind: KindRemote, BaseOffset: u.Offset, MaxTimestamp: -1}.encodeTo(b)
	return u.Refs.AppendTo(append(b, byte(u.Op)))
}

func (u RemoteUpdate) isValid() bool {
	switch u.Op {
	case RemoteAdd:
		return len(u.Refs) == 1
	case RemoteTrimLocal, RemoteClear:
		return len(u.Refs) == 0
	case RemoteAdopt:
		return len(u.Refs) > 0 && u.Refs[0].Start <= u.Offset && u.Offset <= u.Refs.End()
	}
	return false
}

// parseRemote decodes a KindRemote entry. Only adoption moves the log end.
func (e tailEntry) parseRemote() (tailEntry, error) {
	payload := Payload(e.data)
	if len(payload) == 0 {
		return e, errInvalidEntry
	}
	if RemoteOp(payload[0]) > maxRemoteOp {
		return e, errNewerFormat("remote log operation", int64(payload[0]))
	}

	refs, rest, err := remotelog.DecodeManifest(payload[1:])
	e.remote = &RemoteUpdate{Op: RemoteOp(payload[0]), Offset: e.header.BaseOffset, Refs: refs}
	switch {
	case err != nil || len(rest) > 0 || !e.remote.isValid():
		return e, errInvalidEntry
	case e.remote.Op != RemoteAdopt:
		return e, nil
	case e.next != 0:
		return e, fmt.Errorf("partition: cannot adopt a remote log at log end offset %d", e.next)
	}

	e.next = refs.End()
	for _, r := range refs {
		e.maxTime = max(e.maxTime, r.MaxTimestamp)
	}
	return e, nil
}

// StageRemote stages u and returns the entry's position among the staged entries. Repeating an
// adoption has no effect.
func (p *Partition) StageRemote(u RemoteUpdate) (int, *protocol.Error) {
	s := p.staged
	if s == nil {
		return 0, errNotLeader
	}

	isAdoption := u.Op == RemoteAdopt && u.isValid()
	mayHaveAdopted := p.remote.Used || p.next == 0
	if isAdoption && mayHaveAdopted && s.next >= u.Refs.End() {
		u = RemoteUpdate{Op: RemoteTrimLocal} // Completes after the original entry.
	}

	e := tailEntry{data: u.encode(), header: Header{BaseOffset: u.Offset}, next: s.next, maxTime: s.maxTime}
	e, err := e.parseRemote()
	if err != nil {
		return 0, protocol.Errorf(kerr.InvalidRequest, "invalid remote log update: %v", err)
	}

	s.finishEntry()
	s.next = e.next
	s.maxTime = e.maxTime
	s.done = append(s.done, e.data)
	return len(s.done) - 1, nil
}

// applyRemote applies a KindRemote entry.
func (p *Partition) applyRemote(e tailEntry) {
	p.remote.Used = true
	switch u := e.remote; u.Op {
	case RemoteAdd:
		p.addRemoteObject(u.Refs[0])
	case RemoteTrimLocal:
		p.trimLocal(u.Offset)
	case RemoteClear:
		// The request remains in the topic's metadata. Executing it again would delete the segments
		// that were uploaded after tiering was enabled again.
		if u.Offset > p.remote.Cleared {
			p.trim(p.LocalStart())
			p.remote.Manifest = nil
			p.remote.Cleared = u.Offset
		}
	case RemoteAdopt:
		p.next = e.next
		p.maxTime = e.maxTime
		p.remote.Manifest = u.Refs
		p.epochs = []Epoch{{Epoch: int32(e.term), Start: u.Offset}}
		p.trim(u.Offset)
		p.trimLocal(p.next)
	}
}

// addRemoteObject extends the manifest, unless that would create a gap or an overlap.
func (p *Partition) addRemoteObject(r remotelog.Ref) {
	m := p.remote.Manifest
	if r.Level > 0 {
		p.remote.Manifest, _ = m.WithPage(r)
		return
	}

	contiguous := r.Start == m.End()
	if len(m) == 0 {
		contiguous = r.Start <= p.start && p.start < r.End
	}
	if contiguous && r.End <= p.LastStable() && len(m) < remotelog.MaxRefs {
		p.remote.Manifest = append(slices.Clip(m), r)
	}
}

// trimLocal advances the local start offset, capped at the end of the committed uploads. The
// entries below it are reclaimed, so snapshot transfers omit them (ADR 4). Their producer state and
// leader epochs remain in the snapshot.
func (p *Partition) trimLocal(to int64) {
	to = min(to, p.remote.Manifest.End())
	if to > p.LocalStart() {
		p.remote.LocalStart = to
		p.releaseRecords(to)
	}
}

// Remote returns the applied state of the remote log.
func (p *Partition) Remote() RemoteState { return p.remote }

// LocalStart returns the first offset that the replicas store.
func (p *Partition) LocalStart() int64 { return max(p.start, p.remote.LocalStart) }

func (s RemoteState) write(w *varintWriter) {
	w.put(s.LocalStart)
	w.put(s.Cleared)
	w.b = s.Manifest.AppendTo(w.b)
}

func readRemoteState(r *varint.Reader) RemoteState {
	s := RemoteState{LocalStart: r.Int(), Cleared: r.Int(), Used: true}
	var err error
	s.Manifest, r.Rest, err = remotelog.DecodeManifest(r.Rest)
	r.Failed = r.Failed || err != nil
	return s
}
