package replica

import (
	"slices"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Moved brings the shard's members after a change of metadata.
type Moved struct {
	Members Members
	Version uint64 // of the partition
	Index   uint64 // of the image that says so
	Term    uint64 // if this answers Node.Current: what was asked with
}

// Membership is what members a shard has as one of its replicas knows it, and how a change of them
// stands. Immutable.
type Membership struct {
	raft.Membership
	Version  uint64          // of the partition whose members are wanted
	Leads    bool            // the rest is told by leaders only, and only while members change
	Last     uint64          // last entry of the log
	Start    uint64          // the log begins behind it
	Progress []raft.Progress // of every member
	Waits    string          // what the change waits for; empty if for nothing
	Refused  int             // proposed changes that raft turned into nothing, by this leader
	// on one that receives the log that goes with a snapshot: the last entry that came
	Pulled uint64
}

// membersTicks is how often a leader looks at its members, in ticks; bytesTicks how often a replica
// tells how large its log is.
const (
	membersTicks = 2
	bytesTicks   = 10
)

// current is how new the members are that this replica has from its node. A new leader's node may
// have heard less of the metadata than the one before. It would take in again who was given up
// since, and whose node deletes it as soon as that hears of it. So in each term a leader asks once
// before it changes members.
type current struct {
	index uint64 // of the newest image
	asked uint64 // the term in which it asked last
	known uint64 // the term in which it had an answer last
}

// upToDate reports whether the wanted members are as new as this term, if that matters, and asks if
// not. The log of __meta tells its leader itself.
func (a *Actor) upToDate() bool {
	c, term := &a.current, a.status.Term
	if a.ref.RaftGroup == metadata.MetaRaftGroup {
		return !a.content.outdated(a.change.version)
	}
	if c.known == term || !a.due() {
		return true
	}
	if c.asked != term {
		c.asked = term
		a.node.Current(a.ref, term)
	}
	return false
}

// change is the change of members that the metadata wants.
type change struct {
	version uint64
	wanted  raft.TargetMembers
	moving  bool // the metadata has not seen the members as wanted yet
	refused int
	since   uint64 // applied when the metadata said so
}

// wants takes what the metadata says.
func (c *change) wants(members Members, version uint64) {
	*c = change{version: version}
	for _, m := range members {
		switch {
		case m.Leaving:
		case m.Role == metadata.Voter:
			c.wanted.Voters = append(c.wanted.Voters, m.Replica)
		default:
			c.wanted.Learners = append(c.wanted.Learners, m.Replica)
		}
		if !m.Leaving && (!m.Pending || m.Back) {
			c.wanted.Joined = append(c.wanted.Joined, m.Replica)
		}
		c.moving = c.moving || m.Leaving || m.Pending
	}
}

func (a *Actor) moved(m *Moved) {
	a.current.known = max(a.current.known, m.Term)
	if m.Index < a.current.index {
		return // what is known is newer
	}
	a.current.index = m.Index
	a.members, a.strangers = m.Members, nil
	a.ref.members.Store(&m.Members)
	a.change.wants(m.Members, m.Version)
	a.change.since = a.status.Applied
}

// stepMembers has a leader take the next step towards the wanted members, and shows how the members
// are. If there is nothing to change, since a move was taken back before it began or after its end,
// an empty entry follows: the metadata takes news about members only as of a later entry than the
// last.
func (a *Actor) stepMembers() {
	if a.ticks%bytesTicks == 0 {
		a.ref.bytes.Store(a.content.size())
	}
	if a.ticks%membersTicks != 0 || a.change.version == 0 {
		return
	}
	var r raft.Reconfigured
	leads := a.status.Role == raft.Leader && a.status.Transferee == 0 && a.upToDate()
	if leads && a.due() {
		r = a.replica.Reconfigure(a.change.wanted)
		if r.Refused {
			a.change.refused++
		}
	}
	if leads && !r.Proposed && r.Transfer == 0 && a.change.moving && a.status.Last <= a.change.since {
		if _, ok := a.replica.Propose(nil); ok {
			a.change.since = 0 // one is enough, and ticks may come together
		}
	}
	a.showGroup(r)
}

// due reports whether the members are not those wanted, or this leader is none of them.
func (a *Actor) due() bool {
	return !a.change.wanted.Is(a.replica.Members()) || !slices.Contains(a.change.wanted.Voters, a.ref.Replica)
}

// showGroup publishes how the members are, if that is news or changes with every look.
func (a *Actor) showGroup(r raft.Reconfigured) {
	now := a.replica.Membership()
	if a.membersShown(now) {
		return
	}
	g := &Membership{Membership: now, Version: a.change.version}
	if a.status.Role == raft.Leader && a.change.moving {
		g.Leads, g.Last, g.Start, g.Progress = true, a.status.Last, a.replica.LogStart(), a.replica.Progress()
		g.Waits, g.Refused = r.Waits, a.change.refused
	}
	if got, _, ok := a.replica.DownloadProgress(); ok {
		g.Pulled = got
	}
	a.ref.membership.Store(g)
}

// membersShown reports whether what the others see of the members is how they are, and does not
// change with every look.
func (a *Actor) membersShown(now raft.Membership) bool {
	last := a.ref.membership.Load()
	return last != nil && !last.Leads && !a.change.moving && last.Conf == now.Conf && last.Durable == now.Durable && last.Version == a.change.version
}

// outdated implements content: of a partition's members only the metadata tells.
func (c *records) outdated(uint64) bool { return false }

// outdated implements content. The log of __meta says who its members shall be. Its leader may hear
// of that late from its node, which is busy when it starts, and would take out who came meanwhile.
func (c *commands) outdated(version uint64) bool {
	meta := c.machine.Image().Meta
	return meta != nil && meta.Version != version
}

// size implements content.
func (c *records) size() int64 { return c.machine.Bytes() }

// size implements content: the metadata is small.
func (c *commands) size() int64 { return 0 }

// NodeOf returns the node of a replica, nobody if it is unknown.
func (m Members) NodeOf(r storage.ReplicaID) metadata.NodeID {
	for _, member := range m {
		if member.Replica == r {
			return member.Node
		}
	}
	return nobody
}
