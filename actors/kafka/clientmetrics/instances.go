package clientmetrics

import (
	"container/list"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

const (
	// mostInstances are remembered. Of more those that were used least recently are forgotten, and
	// begin anew.
	mostInstances = 16_384
	// leastMemory is for how long an instance is remembered at least that is not heard of.
	leastMemory = time.Minute
	// instanceBytes is about what one takes in memory.
	instanceBytes = 640
)

// Instances are what a node remembers of the clients that send metrics. Not safe for several
// goroutines.
type Instances struct {
	by   map[InstanceID]*list.Element
	used list.List // of *instance, the one used last in front
	// of are those of each connection, as InstanceIDs: many connections may end at a time. They are
	// in lists, since a map would stay as large as it has ever been.
	of map[<-chan struct{}]*list.List
}

// NewInstances remembers nobody yet.
func NewInstances() *Instances {
	return &Instances{by: make(map[InstanceID]*list.Element), of: make(map[<-chan struct{}]*list.List)}
}

// Caller is who asks or pushes.
type Caller struct {
	Instance InstanceID
	Choice   Choice          // of the subscriptions that count
	Owner    <-chan struct{} // the end of the connection
}

// instance is what is remembered of one. It is forgotten with the connection that it used last.
type instance struct {
	Caller
	owned *list.Element // among those of its connection
	last  time.Time     // when it was last told something else than to wait
	asked bool          // since then it has asked what is wanted, and pushed nothing
	anew  bool          // it was told to ask anew
	over  bool          // it said that it ends
}

// Len is how many instances are remembered.
func (i *Instances) Len() int { return len(i.by) }

// Choice is what is known to concern a client; false if it has to be found out.
func (i *Instances) Choice(of InstanceID, s *Subscriptions) (Choice, bool) {
	if e := i.by[of]; e != nil && e.Value.(*instance).Choice.version == s.version {
		return e.Value.(*instance).Choice, true
	}
	return Choice{}, false
}

// Get decides whether a client is told what is wanted of it. It may ask as often as it may push.
func (i *Instances) Get(now time.Time, c Caller) *protocol.Error {
	one := i.find(now, c)
	if !one.anew && !one.due(now) {
		return tooEarly(c.Instance)
	}
	one.last, one.asked, one.anew = now, true, false
	return nil
}

// Push is what a client sends.
type Push struct {
	Wanted  int32 // Wanted.ID
	Codec   int8
	Last    bool // the client ends
	Metrics []byte
}

// codecs is how many codecs Kafka has, none among them.
const codecs = 5

// Push decides whether metrics of at most so many bytes are taken from a client. It may have asked
// another node what is wanted.
func (i *Instances) Push(now time.Time, c Caller, p Push, most int) *protocol.Error {
	one := i.find(now, c)
	if one.over {
		return protocol.Errorf(kerr.InvalidRequest, "Client [%s] has said that it ends, and cannot push any more", c.Instance)
	}
	one.over, one.anew = p.Last, false
	if !one.asked && !one.due(now) && !p.Last {
		return tooEarly(c.Instance)
	}
	one.last, one.asked = now, false
	switch {
	case p.Wanted != one.Choice.wanted:
		one.anew = true
		return protocol.Errorf(kerr.UnknownSubscriptionID, "Unknown client subscription id for the client [%s]", c.Instance)
	case p.Codec < 0 || p.Codec >= codecs:
		one.anew = true
		return protocol.Errorf(kerr.UnsupportedCompressionType, "Unknown compression type [%d] of the client [%s]", p.Codec, c.Instance)
	case len(p.Metrics) > most:
		return tooLarge(c.Instance, most)
	}
	return nil
}

func tooEarly(id InstanceID) *protocol.Error {
	return protocol.Errorf(kerr.ThrottlingQuotaExceeded, "Request from the client [%s] arrived before the next push interval time", id)
}

func tooLarge(id InstanceID, most int) *protocol.Error {
	return protocol.Errorf(kerr.TelemetryTooLarge, "Telemetry request from [%s] is larger than the maximum allowed size [%d]", id, most)
}

func (o *instance) due(now time.Time) bool {
	return o.last.IsZero() || now.Sub(o.last) >= o.Choice.interval
}

// expired reports whether an instance was not heard of for so long that it begins anew.
func (o *instance) expired(now time.Time) bool {
	return now.Sub(o.last) >= max(leastMemory, 3*o.Choice.interval)
}

// find returns what is remembered of a client. Who is not known begins anew, and so does everybody
// when there are other subscriptions.
func (i *Instances) find(now time.Time, c Caller) *instance {
	e := i.by[c.Instance]
	if e == nil {
		i.makeRoom(now)
		e = i.used.PushFront(&instance{Caller: c})
		i.by[c.Instance] = e
	}
	i.used.MoveToFront(e)
	one := e.Value.(*instance)
	i.disown(one)
	if one.Choice.version != c.Choice.version || one.expired(now) {
		*one = instance{}
	}
	one.Caller = c
	if i.of[c.Owner] == nil {
		i.of[c.Owner] = list.New()
	}
	one.owned = i.of[c.Owner].PushBack(c.Instance)
	return one
}

// disown takes an instance from the connection that it used last.
func (i *Instances) disown(one *instance) {
	if one.owned == nil {
		return
	}
	all := i.of[one.Owner]
	if all.Remove(one.owned); all.Len() == 0 {
		delete(i.of, one.Owner)
	}
}

// makeRoom forgets who has not been heard of for long, and if there are too many whoever was so the
// longest.
func (i *Instances) makeRoom(now time.Time) {
	for e := i.used.Back(); e != nil && (len(i.by) >= mostInstances || e.Value.(*instance).expired(now)); e = i.used.Back() {
		i.drop(e)
	}
}

func (i *Instances) drop(e *list.Element) {
	one := e.Value.(*instance)
	i.disown(one)
	delete(i.by, one.Instance)
	i.used.Remove(e)
}

// Leave forgets the instances of a connection that has ended.
func (i *Instances) Leave(owner <-chan struct{}) {
	for i.of[owner] != nil {
		i.drop(i.by[i.of[owner].Front().Value.(InstanceID)])
	}
}
