package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// A disk that is replaced by an older copy of itself tells nothing of it: whatever it holds fits
// together, what its replicas acknowledged since is not there, and they would vote as if it had
// never been. So the nodes remember for each other how far their disks were. A node that starts has
// the others look at its disk before it uses anything of it, and nodes exchange nothing of raft
// before each has looked at the other's.

// runReport is what a node tells of its run.
type runReport struct {
	storage.Run        // Reached is how far the store is now
	Opened      uint64 `json:"Opened"` // how far it was when the run began
}

// runVerdict is the answer to a runReport.
type runVerdict struct {
	Of   uint64    `json:"Of"`             // id of the run that was looked at
	Back string    `json:"Back,omitempty"` // how the disk went back in time, if it did
	Life runReport `json:"Life"`           // of the node that answers
}

// rolledBack tells what speaks for a disk having gone back in time, by what is remembered of it.
// What is told may be old.
func rolledBack(known storage.Run, told runReport) error {
	switch {
	case known.Incarnation != told.Incarnation || known.ID == told.ID:
		return nil // another disk, or the same run
	case told.Number <= known.Number:
		return fmt.Errorf("the data directory says that it is used for the %d. time, and was seen in use for the %d. time", told.Number, known.Number)
	case told.Opened < known.DurableVersion:
		return fmt.Errorf("the data directory held %d writes when the node started, and was seen with %d", told.Opened, known.DurableVersion)
	}
	return nil
}

// later returns what to remember after a report that nothing speaks against.
func later(known storage.Run, told runReport) storage.Run {
	if known.Incarnation == told.Incarnation {
		told.DurableVersion = max(told.DurableVersion, known.DurableVersion)
	}
	return told.Run
}

// peerRuns are the runs of the other nodes, as far as they were told.
type peerRuns struct {
	mu   sync.Mutex
	runs map[metadata.NodeID]storage.Run
}

// take looks at what a node tells; news is true if it is another run than was known.
func (l *peerRuns) take(n metadata.NodeID, told runReport) (news bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	known := l.runs[n]
	if err := rolledBack(known, told); err != nil {
		return false, err
	}
	l.runs[n] = later(known, told)
	return known.ID != told.ID, nil
}

// note remembers how far a known run is.
func (l *peerRuns) note(n metadata.NodeID, told runReport) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if known := l.runs[n]; known.ID == told.ID {
		l.runs[n] = later(known, told)
	}
}

func (l *peerRuns) all() map[metadata.NodeID]storage.Run {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.runs)
}

// beginRun begins a run on a disk.
func (m *Membership) beginRun(id *storage.Node) {
	if id.Run.Incarnation != id.Incarnation {
		id.Run = storage.Run{Incarnation: id.Incarnation}
	}
	id.Run.Number++
	id.Run.ID, id.Run.DurableVersion = newIncarnation(), m.Disk.DurableVersion()
}

// runReport is what this node tells of its run.
func (m *Membership) runReport() runReport {
	run := m.here.Identity().Run
	opened := run.DurableVersion
	run.DurableVersion = m.Disk.DurableVersion()
	return runReport{run, opened}
}

// TellRun is what a runReport is told as.
const TellRun = "run"

// Told takes what a peer tells of its run.
func (m *Membership) Told(from metadata.NodeID, body []byte) error {
	var told runReport
	if err := json.Unmarshal(body, &told); err != nil {
		return err
	}
	m.peerRuns.note(from, told)
	return nil
}

// updateRecord changes the node's record, durably.
func (m *Membership) updateRecord(change func(*storage.Node)) error {
	m.recording.Lock()
	defer m.recording.Unlock()
	id := *m.here.Identity()
	change(&id)
	id.Peers = m.peerRuns.all()
	id.Extended = id.Extended || m.here.Image().AtLevelExtended()
	reached := m.Disk.DurableVersion()
	if err := m.Disk.WriteNode(id); err != nil {
		return fmt.Errorf("write the node's record: %w", err)
	}
	m.recorded = reached + 1
	m.here.SetIdentity(&id)
	return nil
}

// Skipped notes on the disk that the metadata has skipped ids since all disks were restored.
func (m *Membership) Skipped() {
	if err := m.updateRecord(func(id *storage.Node) { id.Rewound = false }); err != nil {
		m.here.FatalUnlessStopping(err)
	}
}

// KeepOldBuildsOut notes on the disk that the cluster has what the builds before do not know, once
// it has: they would take the metadata for damaged, and give it up.
func (m *Membership) KeepOldBuildsOut() {
	extended := func() bool { return m.here.Image().AtLevelExtended() }
	if m.here.WaitUntil(m.here.Context, &m.here.ImageChanged, extended) != nil || m.here.Identity().Extended {
		return
	}
	if err := m.updateRecord(func(*storage.Node) {}); err != nil {
		m.here.FatalUnlessStopping(err)
	}
}

// answerRun answers a node that has its disk looked at. That it runs is durable here before it
// hears so.
func (m *Membership) answerRun(from metadata.NodeID, told runReport, reply func(runVerdict, error)) {
	j := runVerdict{Of: told.ID, Life: m.runReport()}
	news, back := m.peerRuns.take(from, told)
	if back != nil {
		m.here.Log.Error("the data directory of a node holds what it held some time ago: nothing is exchanged with it", "peer", from, "error", back)
		j.Back = back.Error()
	}
	if !news {
		reply(j, nil)
		return
	}
	if !m.here.StartTask(func() {
		err := m.updateRecord(func(*storage.Node) {})
		if err != nil {
			m.here.FatalUnlessStopping(err)
		}
		reply(j, err)
	}) {
		reply(j, nodectx.ErrStopping)
	}
}

// runQuestion has the asked node look at the disk of the asking one.
var runQuestion = rpc.Method[runReport, runVerdict]{Name: "run", AllowUnverified: true}

// checkRun has a peer look at this node's disk, and looks at the peer's. back is what it says of
// this one; an error means that the two may not exchange anything yet.
func (m *Membership) checkRun(peer metadata.NodeID) (back string, err error) {
	ctx, cancel := m.here.Timeout(m.here.Context, handshakeTimeout)
	defer cancel()
	j, err := runQuestion.Call(ctx, m.here.Transport, peer, m.runReport())
	if err != nil {
		return "", err
	}
	if j.Back != "" && j.Of == m.here.Identity().Run.ID { // not the run before the disk was given up
		return j.Back, nil
	}
	news, err := m.peerRuns.take(peer, j.Life)
	if err == nil && news {
		err = m.updateRecord(func(*storage.Node) {})
	}
	return "", err
}

const (
	// for the others to look at this disk; one that does not answer looks before anything is exchanged
	// with it
	rollbackWithin = time.Second
	runEvery       = time.Second // between two words of how far the store is
)

// checkRollback has the other nodes look at this disk before anything of it is used. If one of them
// remembers more of it than it holds, all of it is given up, and the node goes on as with an empty
// disk.
func (m *Membership) checkRollback() error {
	left := m.others()
	for end := m.here.Now().Add(rollbackWithin); len(left) > 0 && m.here.Now().Before(end); {
		next := m.here.PeerConnChanged.Changed()
		backs := make([]string, len(left))
		seen := make([]bool, len(left))
		var calls []func()
		for i, peer := range left {
			calls = append(calls, func() {
				back, err := m.checkRun(peer)
				backs[i], seen[i] = back, err == nil
			})
		}
		actors.RunConcurrently(m.here, calls...)
		var again []metadata.NodeID
		for i, peer := range left {
			if backs[i] != "" {
				return m.giveUpDisk(peer, backs[i])
			}
			if !seen[i] {
				again = append(again, peer)
			}
		}
		if left = again; len(left) > 0 && m.here.Wait(handshakeRetryInterval, next, m.here.Stopping) == 1 {
			return nil
		}
	}
	return nil
}

// others are the nodes that this one knows before it has opened the metadata: by its configuration,
// and by the last checkpoint on its disk.
func (m *Membership) others() []metadata.NodeID {
	others := m.here.ConfiguredPeers()
	i := m.lastImage()
	if i == nil {
		return others
	}
	others = slices.DeleteFunc(others, func(id metadata.NodeID) bool { return i.Nodes[id] == nil && len(i.Nodes) > 0 })
	for _, id := range slices.Sorted(maps.Keys(i.Nodes)) {
		if id == m.here.ID || slices.Contains(others, id) {
			continue
		}
		m.here.Transport.SetPeer(id, transport.Address{Control: i.Nodes[id].Control, Bulk: i.Nodes[id].Bulk})
		others = append(others, id)
	}
	return others
}

// lastImage is the metadata as of the checkpoint on disk, nil if there is none.
func (m *Membership) lastImage() *metadata.Image {
	states, err := m.Disk.Replicas()
	if err != nil {
		return nil
	}
	for _, s := range slices.Backward(states) { // the newest has the highest id
		if s.RaftGroup != metadata.MetaRaftGroup {
			continue
		}
		c, err := m.Disk.Checkpoint(s.Replica)
		machine := metadata.NewMachine()
		if err == nil && machine.Restore(c.Machine) == nil {
			return machine.Image()
		}
	}
	return nil
}

// giveUpDisk gives up what the disk holds: nothing of it is used any more. It stays there until the
// cluster lets the node in, which it does when it can do without: were all disks restored from
// backups that were made one after the other, each but the last would be given up, and what they
// hold may be nowhere else.
func (m *Membership) giveUpDisk(peer metadata.NodeID, back string) error {
	m.here.Log.Error("this data directory holds what it held some time ago: nothing of it is used any more, and the node joins the cluster as one with an empty one, if the others can do without what is here",
		"dir", m.Dir, "peer", peer, "error", back)
	return m.updateRecord(func(id *storage.Node) {
		initialMembers := id.BootstrapMembers
		*id = retiredNodeRecord(*id, newIncarnation())
		id.RetiredBootstrapMembers = initialMembers
		m.beginRun(id)
	})
}

// gaveUpDisk reports whether this node gave its disk up and was not let in since: it uses nothing
// of what is there.
func (m *Membership) gaveUpDisk() bool {
	id := m.here.Identity()
	return id.RetiredIncarnation != 0 && id.BootstrapMembers == nil
}

// distrust makes all that a disk holds that was given up unusable for good: the cluster can do
// without it. But not the replica that the node was let in with: it was begun if the process ended
// right after that, and ids are given out once, so it is none of those.
func (m *Membership) distrust(but storage.ReplicaID) error {
	states, err := m.Disk.Replicas()
	if err != nil {
		return err
	}
	var all []storage.Append
	for _, s := range states {
		if s.Replica != but {
			all = append(all, storage.Append{State: storage.State{RaftGroup: s.RaftGroup, Replica: s.Replica}, Quarantine: true})
		}
	}
	m.Hosting.Write(all)
	return nil
}

// errRolledBack ends a node whose disk was found too late to have gone back in time: by whom it
// could not ask when it started. What it holds is given up first, or it would come to the same end
// the next time.
var errRolledBack = errors.New("this data directory holds what it held some time ago: what is there is given up, start the node again and it will join as one with an empty directory")

// TellRuns tells the peers how far the store is, until the node stops, and keeps what they told.
func (m *Membership) TellRuns() {
	m.here.Every(runEvery, func(time.Time) {
		m.failStale()
		body, err := json.Marshal(m.runReport())
		if err != nil {
			return
		}
		for _, peer := range m.here.Peers() {
			m.here.Transport.Tell(peer, TellRun, body)
		}
		if m.heardMore() {
			if err := m.updateRecord(func(*storage.Node) {}); err != nil {
				m.here.FatalUnlessStopping(err)
			}
		}
	})
}

// heardMore reports whether what the others told of their stores is to be made durable, so that it
// outlives the end of all nodes at once: if it is new and this store was written to besides. Nodes
// that acknowledged something together were both written to; between idle ones each note would be a
// write for the next note.
func (m *Membership) heardMore() bool {
	m.recording.Lock()
	defer m.recording.Unlock()
	return m.Disk.DurableVersion() > m.recorded && !maps.Equal(m.peerRuns.all(), m.here.Identity().Peers)
}
