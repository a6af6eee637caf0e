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

// Client is a simulated Kafka client that runs as a task in the client process.
type Client struct {
	World    *Load
	name     string
	conns    map[metadata.NodeID]*connection
	Leaders  map[Partition]metadata.NodeID
	epochs   map[Partition]int32 // leader epochs
	TopicIDs map[string]metadata.TopicID
}

// Partition identifies a topic partition.
type Partition struct {
	Topic  string
	Number int32
}

// connection is a client connection to one node process.
type connection struct {
	to             *world.Process
	closed         chan struct{}
	state          *server.Connection
	openedAt       world.Instant
	lastRequestAt  world.Instant // arrival time of the latest request
	lastResponseAt world.Instant
}

func (ld *Load) NewClient(name string) *Client {
	return &Client{
		World:    ld,
		name:     name,
		conns:    make(map[metadata.NodeID]*connection),
		Leaders:  make(map[Partition]metadata.NodeID),
		epochs:   make(map[Partition]int32),
		TopicIDs: make(map[string]metadata.TopicID),
	}
}

// Request errors. All except ErrRefused leave the outcome unknown.
var (
	ErrRefused        = errors.New("connection refused")
	errConnectionLost = errors.New("connection lost")
	ErrTimeout        = errors.New("request timed out")
)

func (c *Client) SleepUpTo(upper time.Duration) {
	c.Wait(c.World.RandDuration(upper) + time.Millisecond)
}

func (c *Client) Wait(d time.Duration, channels ...<-chan struct{}) int {
	return world.Runtime{Process: c.World.Clients}.Wait(d, channels...)
}

// connect returns an open connection to a node, or nil if the node is not serving.
func (c *Client) connect(n metadata.NodeID) *connection {
	m := c.World.Machines[n]
	if m == nil || m.Process == nil || !m.Process.Serving {
		return nil
	}

	p := m.Process
	if conn := c.conns[n]; conn != nil && conn.to == p && !isClosed(conn.closed) {
		return conn
	}

	closed := make(chan struct{})
	c.World.connectionCount++
	conn := &connection{
		to:       p,
		closed:   closed,
		openedAt: c.World.Now,
		state:    &server.Connection{ID: c.World.connectionCount, Closed: closed, Values: map[string]any{}},
	}

	c.conns[n] = conn
	c.World.connections = append(c.World.connections, conn)
	return conn
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// close closes the connection. It is idempotent.
func (c *connection) close() {
	if !isClosed(c.closed) {
		close(c.closed)
	}
}

// Disconnect implements world.Observer.
func (ld *Load) Disconnect(n metadata.NodeID) {
	remaining := ld.connections[:0]
	for _, conn := range ld.connections {
		switch {
		case isClosed(conn.closed):
			// Forget the connection.
		case conn.to.Machine.ID == n && !conn.to.Alive:
			ld.After(ld.RandDuration(world.MaxResetDelay), conn.close)
		default:
			remaining = append(remaining, conn)
		}
	}
	ld.connections = remaining
}

// call is an in-flight request.
type call struct {
	done       chan struct{}
	response   kmsg.Response
	err        error
	conn       *connection
	noResponse bool // no response is expected (acks=0)
}

// Send sends a request asynchronously. Requests on one connection arrive in order.
func (c *Client) Send(n metadata.NodeID, r kmsg.Request) *call {
	w := c.World
	q := &call{done: make(chan struct{})}
	conn := c.connect(n)
	if conn == nil {
		q.err = ErrRefused
		close(q.done)
		return q
	}

	q.conn = conn
	header := protocol.Header{Key: kmsg.Key(r.Key()), Version: r.GetVersion()}
	body := r.AppendTo(nil)

	conn.lastRequestAt = max(w.Now.Plus(world.MinLatency+w.RandDuration(world.MaxJitter)), conn.lastRequestAt+1)
	w.Events.Add(world.Event{At: conn.lastRequestAt, Process: conn.to, Do: func() {
		if isClosed(conn.closed) {
			return
		}
		w.HashUint64(uint64(r.Key()))
		w.HashBytes(body)
		w.dispatchRequest(conn, header, body, q)
	}})
	return q
}

// addr is a simulated client address.
type addr string

func (a addr) Network() string { return "sim" }
func (a addr) String() string  { return string(a) }

var _ net.Addr = addr("")

// dispatchRequest passes a request to the node's handler and schedules delivery of the response.
func (ld *Load) dispatchRequest(conn *connection, h protocol.Header, body []byte, q *call) {
	request, err := protocol.ParseBody(h, body)
	if err != nil {
		panic(err) // bug in the simulated client
	}

	p := conn.to
	image := p.Node.Image()
	pending := server.NewPending()
	pending.SetConnectionAge(time.Duration(ld.Now - conn.openedAt))

	p.Pending = append(p.Pending, world.PendingRequest{
		Pending: pending,
		Request: request,
		Since:   ld.Now,
		OnResponse: func(completed *server.Pending) {
			ld.checkResponse(p, image, request, completed)
			latency := world.MinLatency + ld.RandDuration(world.MaxJitter)
			conn.lastResponseAt = max(ld.Now.Plus(latency), conn.lastResponseAt+1)
			ld.Events.Add(world.Event{At: conn.lastResponseAt, Process: ld.Clients, Do: func() {
				if isClosed(conn.closed) || isClosed(q.done) {
					return
				}
				if ld.Permille(ld.ResponseLossPermille) {
					conn.close()
					return
				}

				q.response = completed.Response()
				missingResponse := q.response == nil && !q.noResponse
				if missingResponse || completed.RejectCause() != nil {
					q.err = errConnectionLost
					conn.close()
				}

				close(q.done)
				if completed.ClosesConnection() {
					conn.close()
				}
			}})
		},
	})
	p.Handler.Handle(&server.Request{
		Body:       request,
		ClientID:   "sim",
		Client:     addr("10.0.0.1:1"),
		Listener:   "PLAINTEXT",
		Connection: conn.state,
	}, pending)
}

// checkResponse adds a response to the run hash and validates Produce acknowledgements. image is the
// metadata with which the node received the request.
func (ld *Load) checkResponse(p *world.Process, image *metadata.Image, request kmsg.Request, pending *server.Pending) {
	r := pending.Response()
	if r == nil {
		return
	}

	ld.HashBytes(r.AppendTo(nil))
	produced, ok := r.(*kmsg.ProduceResponse)
	if !ok {
		return
	}

	produce := request.(*kmsg.ProduceRequest)
	for i, t := range produced.Topics {
		for k, part := range t.Partitions {
			b, _, complete := batch.Next(produce.Topics[i].Partitions[k].Records)
			if part.ErrorCode != 0 || !complete {
				continue
			}

			at := Partition{Topic: topicName(p, t.Topic, t.TopicID), Number: part.Partition}
			lastOffset := part.BaseOffset + int64(b.LastOffsetDelta())
			ld.checkAckCommitted(p, at, lastOffset+1)
			if produce.Acks == -1 {
				ld.checkMinISR(p, image, at, lastOffset)
			}
		}
	}
}

// checkMinISR verifies that an acknowledged record has the copies that its topic requires in image.
func (ld *Load) checkMinISR(p *world.Process, image *metadata.Image, at Partition, offset int64) {
	part := image.Partition(at.Topic, at.Number)
	if part == nil {
		return
	}
	if minISR := image.Topics[at.Topic].MinISR(part); minISR > 1 {
		ld.CheckDurableCopies(p, part.RaftGroup, offset, minISR)
	}
}

// topicName returns name, or resolves id if name is empty.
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

// checkAckCommitted verifies that acknowledged offsets are below a leader's published high
// watermark, and thus durable on a quorum.
func (ld *Load) checkAckCommitted(p *world.Process, at Partition, end int64) {
	part := p.Node.Image().Partition(at.Topic, at.Number)
	if part == nil {
		return
	}

	high := int64(0)
	for _, m := range ld.Checks.RaftGroup(part.RaftGroup).Epochs {
		high = max(high, m.HighWatermark)
	}

	if end > high {
		ld.ReportViolation(world.DurableBeforeAck,
			"%s acknowledged %s-%d up to offset %d, but the maximum high watermark is %d",
			p.Name(), at.Topic, at.Number, end, high)
	}
}

// Await waits up to d for the response. It closes the connection on timeout.
func (c *Client) Await(q *call, d time.Duration) (kmsg.Response, error) {
	var closed chan struct{}
	if q.conn != nil {
		closed = q.conn.closed
	}

	switch c.Wait(d, q.done, closed) {
	case 0:
		return q.response, q.err
	case 1:
		return nil, errConnectionLost
	}

	q.conn.close()
	return nil, ErrTimeout
}

// RequestTimeout is the default client timeout.
const RequestTimeout = 8 * time.Second

func (c *Client) Request(n metadata.NodeID, r kmsg.Request) (kmsg.Response, error) {
	return c.Await(c.Send(n, r), RequestTimeout)
}

// RandomNode returns a random node ID.
func (c *Client) RandomNode() metadata.NodeID {
	return c.World.NodeIDs[c.World.RandIntN(len(c.World.NodeIDs))]
}

// RefreshMetadata fetches metadata from a random node and reports whether it succeeded.
func (c *Client) RefreshMetadata() bool {
	r := kmsg.NewPtrMetadataRequest()
	r.Version = c.World.randomVersion(10, 13) // versions with topic IDs and leader epochs
	resp, err := c.Request(c.RandomNode(), r)
	if err != nil {
		return false
	}

	clear(c.Leaders)
	clear(c.epochs)
	clear(c.TopicIDs)
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		if t.ErrorCode != 0 || t.Topic == nil {
			continue
		}
		c.TopicIDs[*t.Topic] = t.TopicID
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.Leader >= 0 {
				at := Partition{Topic: *t.Topic, Number: p.Partition}
				c.Leaders[at] = metadata.NodeID(p.Leader)
				c.epochs[at] = p.LeaderEpoch
			}
		}
	}
	return true
}

// findLeader returns a partition's leader, refreshing metadata up to three times.
func (c *Client) findLeader(p Partition) (metadata.NodeID, bool) {
	for range 3 {
		if n, ok := c.Leaders[p]; ok {
			return n, true
		}
		c.RefreshMetadata()
		if n, ok := c.Leaders[p]; ok {
			return n, true
		}
		c.SleepUpTo(300 * time.Millisecond)
	}
	return 0, false
}

// randomVersion returns an API version in [lower, upper].
func (ld *Load) randomVersion(lower, upper int16) int16 {
	return lower + int16(ld.RandIntN(int(upper-lower)+1))
}

// isRetriable reports whether a Kafka error code is retriable.
func isRetriable(code int16) bool {
	e := kerr.TypedErrorForCode(code)
	return e != nil && e.Retriable
}
