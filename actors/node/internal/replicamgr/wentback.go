package replicamgr

import (
	"sync"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// sighting is what the leader of an epoch sees of the members of a shard whose log went back.
//
// The metadata takes news of members only as of a later entry of the shard's log than the last
// news, so that what is late changes nothing. A recovery can have a shard go on with a log that
// ends before that entry. Nothing would be news then until the log has grown past it: on a quiet
// topic never. So what the leader of such a shard sees is told as of the entry behind the last
// news.
//
// From level 4 of troupe.version on a recovery has the metadata begin anew, and only news as of the
// very entry of the last one comes this way.
//
// The index does not say any more which news is later. Two things stand for it: the leader's
// members are looked at after this node knows of the last news, and after that look a majority
// says that it still leads. The log of __meta holds the news of itself, and never ends before.
type sighting struct {
	ref   *replica.Ref
	epoch int32
	seen  metadata.MembershipReport
}

// asOf returns the last entry as of which a leader has the members that are shown of it. They are
// not shown anew while they stay the same.
func asOf(v *replica.View, g *replica.Membership) uint64 {
	if v.Conf == g.Conf {
		return max(v.Applied(), g.Applied)
	}
	return g.Applied
}

// stillLed returns what was seen by those who lead still. It waits for their answers for a while;
// who does not answer is asked again at the next look.
func (hs *Hosting) stillLed(all []sighting) (led []metadata.MembershipReport) {
	if len(all) == 0 {
		return nil
	}
	var mu sync.Mutex
	answers, leads, done := 0, make([]bool, len(all)), make(chan struct{})
	for at, s := range all {
		s.ref.Send(&replica.ConfirmLeadership{Epoch: s.epoch, Done: func(err *protocol.Error) {
			mu.Lock()
			defer mu.Unlock()
			leads[at] = err == nil
			if answers++; answers == len(all) {
				close(done)
			}
		}})
	}
	hs.here.Wait(settleTimeout, done)
	mu.Lock()
	defer mu.Unlock()
	for at, s := range all {
		if leads[at] {
			led = append(led, s.seen)
		}
	}
	return led
}
