package server

import (
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	metadataResponseBytes = 256 * kib
	echoBytes             = 3 * mib / 2
	// linkInterval is the time whose bytes a link transfers at once.
	linkInterval = 100 * time.Millisecond
)

const unknownTopic = "unknown"

// simRequest is an encoded request.
type simRequest []byte

func heartbeatRequest() simRequest        { return encode(kmsg.NewPtrHeartbeatRequest(), 0, 1) }
func metadataRequest() simRequest         { return encode(kmsg.NewPtrMetadataRequest(), 9, 1) }
func produceRequest(bytes int) simRequest { return encodeProduce(bytes) }

// echoedRequest returns a Produce request whose response has echoBytes, like one for unknown topics.
func echoedRequest() simRequest {
	partition := kmsg.ProduceRequestTopicPartition{Records: zeros[:2*mib-kib]}
	topic := kmsg.ProduceRequestTopic{Topic: unknownTopic, Partitions: []kmsg.ProduceRequestTopicPartition{partition}}
	return encode(&kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{topic}}, 9, 1)
}

func fetchRequest(maxBytes int32) simRequest {
	return encode(&kmsg.FetchRequest{MaxBytes: maxBytes}, 11, 1)
}

func longPollRequest(wait time.Duration) simRequest {
	return encode(&kmsg.FetchRequest{MaxWaitMillis: int32(wait.Milliseconds())}, 11, 1)
}

func repeatRequest(n int, r simRequest) []simRequest { return slices.Repeat([]simRequest{r}, n) }

// startWellBehaved runs w until the attack ends. It fails the test if the client is disconnected or
// a round exceeds its limit.
func (n *simNode) startWellBehaved(principal string, w workload) {
	n.startClient(func(random *rand.Rand) {
		c := n.connect(principal, w.link, random)
		defer c.conn.Close()

		var slowest time.Duration
		for time.Now().Before(n.attackEnd) {
			start := time.Now()
			c.conn.SetDeadline(start.Add(w.limit))
			if err := c.roundTrip(w.requests); err != nil {
				n.t.Errorf("%s of %s: got %q after %v, want all responses within %v",
					w.name, principal, err, time.Since(start), w.limit)
				return
			}

			slowest = max(slowest, time.Since(start))
			pauseAbout(random, w.pause)
		}
		n.t.Logf("slowest round of %s: %v", w.name, slowest)
	})
}

// startVanishing repeatedly runs w and disconnects, usually in the middle of a round.
func (n *simNode) startVanishing(principal string, w workload) {
	n.startClient(func(random *rand.Rand) {
		for time.Now().Before(n.attackEnd) {
			c := n.connect(principal, w.link, random)
			lifetime := time.Millisecond << random.IntN(11)
			c.conn.SetDeadline(time.Now().Add(lifetime))
			_ = c.roundTrip(w.requests) // fails if the lifetime ends first
			c.conn.Close()

			pauseAbout(random, 10*time.Second)
		}
	})
}

// startHostile runs attack on one connection after another until the attack ends.
func (n *simNode) startHostile(principal string, attack func(*simClient)) {
	n.startClient(func(random *rand.Rand) {
		for time.Now().Before(n.attackEnd) {
			c := n.connect(principal, fastLink, random)
			c.conn.SetDeadline(n.attackEnd)
			attack(c)
			c.conn.Close()

			pauseAbout(random, 5*time.Second)
		}
	})
}

// startClient calls run in a new goroutine, after a random delay and with its own random numbers.
func (n *simNode) startClient(run func(*rand.Rand)) {
	random := rand.New(rand.NewPCG(n.random.Uint64(), 0))
	n.clients.Add(1)
	go func() {
		defer n.clients.Add(-1)
		pauseAbout(random, time.Second)
		run(random)
	}()
}

func pauseAbout(random *rand.Rand, average time.Duration) {
	sleepVirtual(time.Duration(random.Int64N(int64(2 * average))))
}

// simClient is the client's end of a simSocket. A failed write also fails the next read.
type simClient struct {
	conn   net.Conn
	socket *simSocket
	random *rand.Rand
	link   int // bytes per second in each direction
}

// connect opens a connection and authenticates it with SASL/PLAIN.
func (n *simNode) connect(principal string, link int, random *rand.Rand) *simClient {
	clientEnd, serverEnd := net.Pipe()
	socket := &simSocket{Conn: serverEnd, node: n, closed: make(chan struct{})}
	n.mu.Lock()
	n.sockets[socket] = struct{}{}
	n.mu.Unlock()
	n.server.admitConn("PLAINTEXT", socket)

	c := &simClient{conn: clientEnd, socket: socket, random: random, link: link}
	err := c.roundTrip([]simRequest{encode(&kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"}, 0, 1)})
	if err == nil {
		c.write(frame([]byte("\x00" + principal + "\x00secret")...))
		err = c.readFrame()
	}
	if err != nil {
		n.t.Errorf("login of %s: got error %v, want success", principal, err)
	}
	return c
}

// roundTrip pipelines requests and reads their responses.
func (c *simClient) roundTrip(requests []simRequest) error {
	go c.send(requests)
	for range requests {
		if err := c.readResponse(); err != nil {
			return err
		}
	}
	return nil
}

// send writes requests. Small requests share one write, as they would share a TCP segment.
func (c *simClient) send(requests []simRequest) {
	var small []byte
	for _, r := range requests {
		if len(r) < kib {
			small = append(small, r...)
			continue
		}
		c.write(small)
		c.write(r)
		small = nil
	}
	c.write(small)
}

// sendPart announces a request of the given size, but sends only its first bytes.
func (c *simClient) sendPart(size, bytes int) {
	c.write(binary.BigEndian.AppendUint32(nil, uint32(size)))
	c.write(zeros[:bytes])
}

func (c *simClient) write(b []byte) {
	for piece := range slices.Chunk(b, c.pieceBytes()) {
		c.awaitLink(len(piece))
		if _, err := c.conn.Write(piece); err != nil {
			return
		}
	}
}

// readResponses reads until the connection ends.
func (c *simClient) readResponses() {
	for c.readResponse() == nil {
	}
}

// ignoreResponses reads nothing until the server closes the connection or the attack ends.
func (c *simClient) ignoreResponses() {
	select {
	case <-c.socket.closed:
	case <-time.After(time.Until(c.socket.node.attackEnd)):
	}
}

func (c *simClient) readResponse() error {
	err := c.readFrame()
	if err == nil {
		c.socket.endResponse()
	}
	return err
}

func (c *simClient) readFrame() error {
	var prefix [sizePrefixBytes]byte
	if _, err := io.ReadFull(c.conn, prefix[:]); err != nil {
		return err
	}

	for rest := int(binary.BigEndian.Uint32(prefix[:])); rest > 0; {
		piece := min(rest, c.pieceBytes())
		c.awaitLink(piece)
		if _, err := io.CopyN(io.Discard, c.conn, int64(piece)); err != nil {
			return err
		}
		rest -= piece
	}
	return nil
}

func (c *simClient) pieceBytes() int { return min(c.link/int(time.Second/linkInterval), 256*kib) }

// awaitLink waits for the time that the link needs to transfer bytes.
func (c *simClient) awaitLink(bytes int) {
	sleepVirtual(time.Duration(bytes) * time.Second / time.Duration(c.link))
}
