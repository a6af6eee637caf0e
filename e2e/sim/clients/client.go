package clients

import (
	"errors"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Client is a Kafka client: a task of the clients' process with connections to the machines.
type Client struct {
	World   *Load
	name    string
	conns   map[metadata.NodeID]*connection
	Leaders map[Partition]metadata.NodeID
	epochs  map[Partition]int32 // of the leaders
	IDs     map[string]metadata.TopicID
}

// Partition names a partition.
type Partition struct {
	Topic  string
	Number int32
}

// connection is a client's connection to one life of a node.
type connection struct {
	to     *world.Process
	closed chan struct{}
	state  *server.Connection
	last   world.Instant // when what was sent last arrives
	back   world.Instant
}

func (w *Load) NewClient(name string) *Client {
	return &Client{
		World: w, name: name, conns: make(map[metadata.NodeID]*connection),
		Leaders: make(map[Partition]metadata.NodeID), epochs: make(map[Partition]int32), IDs: make(map[string]metadata.TopicID),
	}
}

// Why a question has no answer. All of them leave open what became of it, but errRefused.
var (
	ErrRefused = errors.New("connection refused")
	errGone    = errors.New("connection lost")
	ErrLate    = errors.New("no answer in time")
)

func (c *Client) Rest(most time.Duration) { c.Wait(c.World.UpTo(most) + time.Millisecond) }

func (c *Client) Wait(d time.Duration, news ...<-chan struct{}) int {
	return world.Runtime{Process: c.World.Clients}.Wait(d, news...)
}

// connect returns the connection to a machine, a new one if there is none that works.
func (c *Client) connect(n metadata.NodeID) *connection {
	m := c.World.Machines[n]
	if m == nil || m.Process == nil || !m.Process.Open {
		return nil
	}
	p := m.Process
	if k := c.conns[n]; k != nil && k.to == p && !isClosed(k.closed) {
		return k
	}
	closed := make(chan struct{})
	c.World.connected++
	k := &connection{to: p, closed: closed, state: &server.Connection{ID: c.World.connected, Closed: closed, Values: map[string]any{}}}
	c.conns[n] = k
	c.World.connections = append(c.World.connections, k)
	return k
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// hangUp closes a connection.
func (k *connection) hangUp() {
	if !isClosed(k.closed) {
		close(k.closed)
	}
}

// Disconnect implements Above: it ends all connections to a machine whose process ended.
func (w *Load) Disconnect(n metadata.NodeID) {
	kept := w.connections[:0]
	for _, k := range w.connections {
		switch {
		case isClosed(k.closed):
		case k.to.Machine.ID == n && !k.to.Alive:
			w.After(w.UpTo(world.ResetAfter), k.hangUp)
		default:
			kept = append(kept, k)
		}
	}
	w.connections = kept
}

// question is a request that was sent.
type question struct {
	done     chan struct{}
	response kmsg.Response
	failed   error
	on       *connection
	silent   bool // it has no answer
}

// Send sends a request; what is sent on one connection arrives in order.
func (c *Client) Send(n metadata.NodeID, r kmsg.Request) *question {
	w := c.World
	q := &question{done: make(chan struct{})}
	k := c.connect(n)
	if k == nil {
		q.failed = ErrRefused
		close(q.done)
		return q
	}
	q.on = k
	header := protocol.Header{Key: kmsg.Key(r.Key()), Version: r.GetVersion()}
	body := r.AppendTo(nil)
	k.last = max(w.Now.Plus(world.LatencyLeast+w.UpTo(world.LatencyMore)), k.last+1)
	w.Agenda.Add(world.Event{At: k.last, On: k.to, Do: func() {
		if isClosed(k.closed) {
			return
		}
		w.Mix(uint64(r.Key()))
		w.MixBytes(body)
		w.handle(k, header, body, q)
	}})
	return q
}

// addr is where a client comes from.
type addr string

func (a addr) Network() string { return "sim" }
func (a addr) String() string  { return string(a) }

var _ net.Addr = addr("")

// handle has a node answer a request.
func (w *Load) handle(k *connection, h protocol.Header, body []byte, q *question) {
	request, err := protocol.ParseBody(h, body)
	if err != nil {
		panic(err) // the simulator's client is wrong
	}
	p := k.to
	pending := server.NewPending()
	p.Pending = append(p.Pending, world.Asked{Pending: pending, What: request, Since: w.Now, Answer: func(answered *server.Pending) {
		w.answered(p, request, answered)
		k.back = max(w.Now.Plus(world.LatencyLeast+w.UpTo(world.LatencyMore)), k.back+1)
		w.Agenda.Add(world.Event{At: k.back, On: w.Clients, Do: func() {
			if isClosed(k.closed) || isClosed(q.done) {
				return
			}
			if w.Permille(w.Deaf) {
				k.hangUp()
				return
			}
			q.response = answered.Response()
			if q.response == nil && !q.silent || answered.RejectCause() != nil {
				q.failed = errGone
				k.hangUp()
			}
			close(q.done)
		}})
	}})
	p.Handler.Handle(&server.Request{Body: request, ClientID: "sim", Client: addr("10.0.0.1:1"), Listener: "PLAINTEXT", Connection: k.state}, pending)
}

// answered looks at an answer that leaves a process.
func (w *Load) answered(p *world.Process, request kmsg.Request, pending *server.Pending) {
	r := pending.Response()
	if r == nil {
		return
	}
	w.MixBytes(r.AppendTo(nil))
	produced, ok := r.(*kmsg.ProduceResponse)
	if !ok {
		return
	}
	for i, t := range produced.Topics {
		for k, part := range t.Partitions {
			b, _, whole := batch.Next(request.(*kmsg.ProduceRequest).Topics[i].Partitions[k].Records)
			if part.ErrorCode == 0 && whole {
				w.promised(p, Partition{topicName(p, t.Topic, t.TopicID), part.Partition}, part.BaseOffset+int64(b.LastOffsetDelta())+1)
			}
		}
	}
}

// topicName is the name of a topic that is named, or has an id.
func topicName(p *world.Process, name string, id metadata.TopicID) string {
	if name != "" {
		return name
	}
	for name, t := range p.Node.Image().Topics {
		if t.ID == id {
			return name
		}
	}
	return ""
}

// promised holds an acknowledgement against what was committed: all that is below the high
// watermark of a leader was durable on a majority then.
func (w *Load) promised(p *world.Process, at Partition, end int64) {
	part := p.Node.Image().Partition(at.Topic, at.Number)
	if part == nil {
		return
	}
	high := int64(0)
	for _, m := range w.Checks.RaftGroup(part.RaftGroup).Marks {
		high = max(high, m.High)
	}
	if end > high {
		w.Violate(world.DurableFirst, "%s acknowledges %s-%d up to offset %d, but no more than %d was ever committed", p.Name(), at.Topic, at.Number, end, high)
	}
}

// Await waits for the answer to a question.
func (c *Client) Await(q *question, d time.Duration) (kmsg.Response, error) {
	var closed chan struct{}
	if q.on != nil {
		closed = q.on.closed
	}
	switch c.Wait(d, q.done, closed) {
	case 0:
		return q.response, q.failed
	case 1:
		return nil, errGone
	}
	q.on.hangUp()
	return nil, ErrLate
}

// Patience is how long a client waits for an answer.
const Patience = 8 * time.Second

func (c *Client) Ask(n metadata.NodeID, r kmsg.Request) (kmsg.Response, error) {
	return c.Await(c.Send(n, r), Patience)
}

// Anyone is a machine to ask.
func (c *Client) Anyone() metadata.NodeID {
	return c.World.Order[c.World.Pick(len(c.World.Order))]
}

// Refresh learns who leads what from a node.
func (c *Client) Refresh() bool {
	r := kmsg.NewPtrMetadataRequest()
	r.Version = c.World.version(10, 13) // with ids and epochs
	answer, err := c.Ask(c.Anyone(), r)
	if err != nil {
		return false
	}
	clear(c.Leaders)
	clear(c.epochs)
	clear(c.IDs)
	for _, t := range answer.(*kmsg.MetadataResponse).Topics {
		if t.ErrorCode != 0 || t.Topic == nil {
			continue
		}
		c.IDs[*t.Topic] = t.TopicID
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.Leader >= 0 {
				c.Leaders[Partition{*t.Topic, p.Partition}], c.epochs[Partition{*t.Topic, p.Partition}] = metadata.NodeID(p.Leader), p.LeaderEpoch
			}
		}
	}
	return true
}

// leader returns who leads a partition, asking around until somebody knows; false if nobody does.
func (c *Client) leader(p Partition) (metadata.NodeID, bool) {
	for range 3 {
		if n, ok := c.Leaders[p]; ok {
			return n, true
		}
		c.Refresh()
		if n, ok := c.Leaders[p]; ok {
			return n, true
		}
		c.Rest(300 * time.Millisecond)
	}
	return 0, false
}

// version is one of those that are spoken.
func (w *Load) version(least, most int16) int16 { return least + int16(w.Pick(int(most-least)+1)) }

// retriable reports whether an error invites another try.
func retriable(code int16) bool {
	e := kerr.TypedErrorForCode(code)
	return e != nil && e.Retriable
}
