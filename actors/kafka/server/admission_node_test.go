package server

import (
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/protocol"
)

const (
	diskBytesPerSecond = 16 * mib
	maxDiskBacklog     = 250 * time.Millisecond // queued work above which the disk reports a backlog
	faultTime          = 2 * time.Second        // length of a disk stall or a CPU overload
	faultInterval      = 15 * time.Second       // average time between faults of each kind
	sampleInterval     = 50 * time.Millisecond
)

// zeros is the content of all records. It is never modified.
var zeros = make([]byte, 8*mib)

// simNode is a real Server with a simulated handler, disk and CPU. It measures memory at the
// sockets and in the handler, independently of the budgets. It must run within synctest.
type simNode struct {
	t        *testing.T
	server   *Server
	counters *inflight.Counters
	random   *rand.Rand // owned by the test's goroutine
	metadata kmsg.Response
	echo     kmsg.Response // to a Produce request for unknownTopic

	attackEnd time.Time
	clients   atomic.Int64 // running client goroutines

	mu            sync.Mutex
	sockets       map[*simSocket]struct{} // until the server closes them
	diskBytes     int                     // requests that wait for the disk
	diskIdleAt    time.Time
	overloadUntil time.Time
}

// memoryUsage contains the bytes that the server holds for its clients.
type memoryUsage struct {
	requests int // being received, waiting for the disk, or echoed in an unsent response
	fetches  int // built, but not completely sent
	queued   int // Metadata responses that were built before an earlier response, and are not sent
}

func startSimNode(t *testing.T, random *rand.Rand) *simNode {
	// The clock of synctest starts in 2000, but the server relies on positive timestamps.
	sleepVirtual(time.Until(latency.Timestamp(1).Time()))

	n := &simNode{
		t:         t,
		counters:  &inflight.Counters{},
		random:    random,
		metadata:  newLargeResponse(metadataResponseBytes),
		echo:      newLargeResponse(echoBytes),
		attackEnd: time.Now().Add(attackTime),
		sockets:   make(map[*simSocket]struct{}),
	}
	security := newSecurity(t, "SASL_PLAINTEXT", map[string]string{
		"sasl.enabled.mechanisms": "PLAIN",
		"sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required ` +
			`user_alice="secret" user_bob="secret" user_mallory="secret" user_trudy="secret";`,
	})

	var err error
	n.server, err = Listen(Options{
		InFlightBytes:   nodeRequestMemory,
		MaxRequestBytes: nodeMaxRequestBytes,
		ResponseBytes:   nodeResponseMemory,
		Handler:         fakeHandler{n.handle},
		Security:        security,
		Counters:        n.counters,
		DiskBacklogged:  func() bool { return n.diskBacklog() > maxDiskBacklog },
		DiskSaturated:   func() bool { return n.diskBacklog() > maxDiskBacklog/4 },
		Overloaded:      n.isOverloaded,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.server.Close() })
	return n
}

// measureUntilClientsFinish injects faults, and returns the peak of each kind of memory.
func (n *simNode) measureUntilClientsFinish() (peak memoryUsage) {
	for n.clients.Load() > 0 {
		sleepVirtual(sampleInterval)
		synctest.Wait() // a sample must not see half of a transfer

		usage := n.measure()
		peak.requests = max(peak.requests, usage.requests)
		peak.fetches = max(peak.fetches, usage.fetches)
		peak.queued = max(peak.queued, usage.queued)

		n.injectFaults()
	}
	return peak
}

func (n *simNode) measure() memoryUsage {
	n.mu.Lock()
	defer n.mu.Unlock()

	usage := memoryUsage{requests: n.diskBytes}
	for s := range n.sockets {
		usage.requests += max(s.bufferBytes-readBufferBytes, 0) // every connection has a read buffer
		for _, r := range s.unsent {
			usage.requests += r.echoBytes
			usage.fetches += r.fetchBytes
			usage.queued += r.queuedBytes
		}
	}
	return usage
}

// injectFaults occasionally stalls the disk or overloads the CPU.
func (n *simNode) injectFaults() {
	n.mu.Lock()
	defer n.mu.Unlock()

	const samplesPerFault = int(faultInterval / sampleInterval)
	faultEnd := time.Now().Add(faultTime)
	if n.random.IntN(samplesPerFault) == 0 && time.Until(n.diskIdleAt) < maxDiskBacklog {
		n.diskIdleAt = faultEnd
	}
	if n.random.IntN(samplesPerFault) == 0 {
		n.overloadUntil = faultEnd
	}
}

func (n *simNode) diskBacklog() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Until(n.diskIdleAt)
}

func (n *simNode) isOverloaded() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Now().Before(n.overloadUntil)
}

// handle uses Pending in the same way as package handler.
func (n *simNode) handle(r *Request, p *Pending) {
	socket := r.Client.(simAddr).socket
	requestBytes, response := socket.beginRequest()

	switch body := r.Body.(type) {
	case *kmsg.ProduceRequest:
		if body.Topics[0].Topic == unknownTopic {
			n.rejectProduce(p, response)
		} else {
			n.produce(r, p, requestBytes)
		}
	case *kmsg.FetchRequest:
		n.setWaiting(response, body.MaxWaitMillis > 0)
		go n.fetch(r, body, p, response)
	case *kmsg.MetadataRequest:
		socket.recordMetadata(response)
		p.Resolve(n.metadata)
	default:
		handleSASLHandshake(r, p)
	}
}

// produce retains the request until the disk has written it, even if the client is gone.
func (n *simNode) produce(r *Request, p *Pending, bytes int) {
	n.mu.Lock()
	defer n.mu.Unlock()

	writeTime := time.Duration(bytes) * time.Second / diskBytesPerSecond
	wait := max(time.Until(n.diskIdleAt), 0) + writeTime
	n.diskIdleAt = time.Now().Add(wait)
	n.diskBytes += bytes

	release := p.Hold()
	time.AfterFunc(wait, func() {
		n.mu.Lock()
		n.diskBytes -= bytes
		n.mu.Unlock()

		echo(r, p)
		release()
	})
}

// rejectProduce responds with an error for each of many partitions, without a write.
func (n *simNode) rejectProduce(p *Pending, response *unsentResponse) {
	n.mu.Lock()
	response.echoBytes = echoBytes
	n.mu.Unlock()

	release := p.Hold()
	p.Resolve(n.echo)
	release()
}

// fetch waits for records that never arrive if the request is a long poll. Otherwise, it returns as
// many records as the server permits.
func (n *simNode) fetch(r *Request, body *kmsg.FetchRequest, p *Pending, response *unsentResponse) {
	if body.MaxWaitMillis > 0 {
		select {
		case <-time.After(time.Duration(body.MaxWaitMillis) * time.Millisecond):
		case <-p.Due():
		case <-r.Connection.Closed:
		}
		n.setWaiting(response, false)
		echo(r, p)
		return
	}

	bytes, retry := p.ReserveResponse(int(body.MaxBytes))
	for bytes == 0 {
		select {
		case <-retry:
		case <-r.Connection.Closed:
			p.Resolve(nil)
			return
		}
		bytes, retry = p.ReserveResponse(int(body.MaxBytes))
	}

	n.mu.Lock()
	response.fetchBytes = bytes
	n.mu.Unlock()

	records := &protocol.FetchResponse{FetchResponse: kmsg.NewPtrFetchResponse()}
	records.SetVersion(body.Version)
	records.AddPartition(records.AddTopic(kmsg.NewFetchResponseTopic()), kmsg.NewFetchResponseTopicPartition(),
		protocol.RecordChunks{zeros[:bytes]})
	p.Resolve(records)
}

func (n *simNode) setWaiting(response *unsentResponse, waiting bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	response.waiting = waiting
}

// simSocket is the server's end of an in-memory connection, which has no socket buffers.
type simSocket struct {
	net.Conn
	node   *simNode
	closed chan struct{}

	// Guarded by node.mu.
	receivedBytes int               // since the last complete request
	bufferBytes   int               // receivedBytes, plus the space that the server has allocated for more
	unsent        []*unsentResponse // in request order
}

// unsentResponse describes a response from its request until the client has read it.
type unsentResponse struct {
	waiting                            bool // a long poll is in progress
	echoBytes, fetchBytes, queuedBytes int
}

// simAddr lets the handler find the socket of a request.
type simAddr struct {
	*net.TCPAddr
	socket *simSocket
}

func (s *simSocket) RemoteAddr() net.Addr {
	return simAddr{TCPAddr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 1}, socket: s}
}

// Read observes the size of the request buffer, because the server reads directly into it.
func (s *simSocket) Read(b []byte) (int, error) {
	s.node.mu.Lock()
	s.bufferBytes = s.receivedBytes + len(b)
	s.node.mu.Unlock()

	n, err := s.Conn.Read(b)

	s.node.mu.Lock()
	s.receivedBytes += n
	s.node.mu.Unlock()
	return n, err
}

func (s *simSocket) Close() error {
	s.node.mu.Lock()
	defer s.node.mu.Unlock()

	delete(s.node.sockets, s)
	close(s.closed)
	return s.Conn.Close()
}

// beginRequest transfers the received bytes to the handler, and starts to track the response.
func (s *simSocket) beginRequest() (requestBytes int, response *unsentResponse) {
	s.node.mu.Lock()
	defer s.node.mu.Unlock()

	requestBytes = s.receivedBytes
	s.receivedBytes = 0
	s.bufferBytes = 0

	response = &unsentResponse{}
	s.unsent = append(s.unsent, response)
	return requestBytes, response
}

// recordMetadata counts a Metadata response as queued if it follows a waiting long poll.
func (s *simSocket) recordMetadata(response *unsentResponse) {
	s.node.mu.Lock()
	defer s.node.mu.Unlock()

	if s.unsent[0].waiting {
		response.queuedBytes = metadataResponseBytes
	}
}

// endResponse records that the client has read the oldest response.
func (s *simSocket) endResponse() {
	s.node.mu.Lock()
	defer s.node.mu.Unlock()
	s.unsent = s.unsent[1:]
}

func sleepVirtual(d time.Duration) {
	time.Sleep(d) //nolint:forbidigo // advances the synctest clock
}
