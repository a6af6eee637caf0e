package logmgr

import (
	"math"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Cleanings that begin at the same moment find the same space, each by itself, and fill the disks
// together. Then all are broken off, and what they wrote stays until a cleaning comes to its end,
// for which there is no space any more. So a node claims what it is about to write: it tells the
// others, and looks once more before it writes. Of two that meet, the node with the higher id
// gives up.

// claims are what cleanings have yet to write. Safe for any goroutine.
type claims struct {
	mu         sync.Mutex
	raftGroups map[storage.RaftGroupID]int64 // led here
	peers      map[metadata.NodeID]word
}

// set notes what a cleaning that is led here has yet to write.
func (c *claims) set(s storage.RaftGroupID, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.raftGroups == nil {
		c.raftGroups = make(map[storage.RaftGroupID]int64)
	}
	c.raftGroups[s] = bytes
}

// drop forgets such a cleaning; false if there is none.
func (c *claims) drop(s storage.RaftGroupID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.raftGroups[s]
	delete(c.raftGroups, s)
	return ok
}

// own is what all cleanings that are led here have yet to write.
func (c *claims) own() (bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.raftGroups {
		bytes += n
	}
	return bytes
}

func (c *claims) hear(from metadata.NodeID, w word) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.peers == nil {
		c.peers = make(map[metadata.NodeID]word)
	}
	c.peers[from] = w
}

// spare is how much a peer has told to have free above its mark; without bounds if it has not.
func (c *claims) spare(peer metadata.NodeID) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w, ok := c.peers[peer]; ok {
		return w.spare
	}
	return math.MaxInt64
}

// rivals returns what all cleanings but that of a shard have yet to write, and whether that one is
// to give up if there is no space for it besides them.
func (u *Upkeep) rivals(s storage.RaftGroupID) (bytes int64, yields bool) {
	c := &u.Space.claims
	c.mu.Lock()
	defer c.mu.Unlock()
	for other, n := range c.raftGroups {
		if other != s {
			bytes, yields = bytes+n, yields || other < s
		}
	}
	for peer, w := range c.peers {
		if w.claimed > 0 && u.here.Alive(peer) {
			bytes, yields = bytes+w.claimed, yields || peer < u.here.ID
		}
	}
	return bytes, yields
}

// claimWait is how long a node with a claim waits for those to give up who are to.
const claimWait = 3 * time.Second

// claim reports whether there is space for what a cleaning has left to write, which is its own then
// until giveUp.
func (u *Upkeep) claim(ref *replica.Ref, left int64, begun bool) bool {
	if !u.fits(ref, left, begun) {
		return false
	}
	u.Space.claims.set(ref.RaftGroup, left)
	if begun {
		return true
	}
	actors.RunConcurrently(u.here, u.Space.tellings()...)
	for until := u.here.Now().Add(claimWait); !u.fits(ref, left, false); u.here.Sleep(spaceEvery) {
		if _, yields := u.rivals(ref.RaftGroup); yields || u.here.Stopped() || !u.here.Now().Before(until) {
			u.giveUp(ref.RaftGroup)
			return false
		}
	}
	return true
}

// giveUp gives back what a cleaning has claimed and did not write.
func (u *Upkeep) giveUp(s storage.RaftGroupID) {
	if !u.Space.claims.drop(s) {
		return
	}
	for _, tell := range u.Space.tellings() {
		u.here.StartTask(tell)
	}
}

// fits reports whether there is space for what a cleaning has left to write, on the disks of all
// replicas as far as is known, besides what others have yet to write. One that has begun goes on
// while no disk is low, though others took some of the space: what it wrote is in vain if it does
// not. A node that is down, or whose disk is full, is sent nothing of it: others would fill up if
// they waited for that one.
func (u *Upkeep) fits(ref *replica.Ref, left int64, begun bool) bool {
	low, room := false, int64(math.MaxInt64)
	for _, m := range ref.Members() {
		if !u.Space.PeerFull(m.Node) && u.here.Alive(m.Node) {
			low = low || u.Space.Low(m.Node)
			room = min(room, u.Space.claims.spare(m.Node))
		}
	}
	if begun {
		return !low || left <= u.Space.spare(true)
	}
	if low {
		room = math.MaxInt64 // there is none above the mark
	}
	others, _ := u.rivals(ref.RaftGroup)
	return left <= min(room, u.Space.spare(low))-others
}
