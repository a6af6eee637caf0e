package transport

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

// dials are the connections of one lane by the address dialled. Protoactor gives no hold on them:
// it waits for a peer that is not there for ever, also for one that was removed, and leaves all of
// them open when it shuts down.
type dials struct {
	mu   sync.Mutex
	open map[string]*grpc.ClientConn // the newest to each address
	// streams whose peer has agreed to talk, the newest to each address
	agreed map[string]*dialled
	all    map[*grpc.ClientConn]time.Time // since when the peer has not agreed; zero once it has
	// addresses without a stream that an answer to a ping waits for
	ponged  map[string]struct{}
	closed  bool // the lane has stopped
	closing sync.WaitGroup
}

func newDials() *dials {
	return &dials{
		open: make(map[string]*grpc.ClientConn), agreed: make(map[string]*dialled),
		all: make(map[*grpc.ClientConn]time.Time), ponged: make(map[string]struct{}),
	}
}

// note remembers the connection that a stream is asked of, before it is there. It is a
// grpc.StreamClientInterceptor.
func (d *dials) note(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, streamer grpc.Streamer,
	opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if !d.add(cc) {
		_ = cc.Close() // fails only if it is closed already
		return &dialled{dials: d}, nil
	}
	s, err := streamer(ctx, desc, cc, method, opts...)
	if err != nil && d.isClosed() {
		return &dialled{dials: d}, nil
	}
	unlessHungUp(cc, err)
	return &dialled{ClientStream: s, dials: d, conn: cc, address: cc.Target()}, err
}

// errHungUp ends the actor of protoactor's that dials.
var errHungUp = errors.New("remote: nobody waits for this connection any more")

// unlessHungUp panics if an attempt to connect failed because this node gave it up. Protoactor
// would sleep for two seconds over the error, and then end whatever connection to the address
// there is by then; over a panic it just stops the actor.
func unlessHungUp(cc *grpc.ClientConn, err error) {
	if err != nil && cc.GetState() == connectivity.Shutdown {
		panic(errHungUp)
	}
}

// stream returns the stream to an address if the peer has agreed to talk.
func (d *dials) stream(address string) *dialled {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.agreed[address]
}

// heard notes whether the peer at the other end of a stream talks.
func (d *dials) heard(s *dialled, talks bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case talks && !d.closed:
		d.agreed[s.address], d.all[s.conn] = s, time.Time{}
	case d.agreed[s.address] == s:
		delete(d.agreed, s.address)
	}
}

// add notes a connection, and forgets those that have been closed; false if the lane has stopped.
func (d *dials) add(cc *grpc.ClientConn) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for c := range d.all {
		if c.GetState() == connectivity.Shutdown {
			delete(d.all, c)
		}
	}
	if d.closed {
		return false
	}
	d.open[cc.Target()] = cc
	d.all[cc] = time.Now()
	return true
}

// vain returns the addresses that have been dialled for too long. Of an attempt that another one
// took the place of nobody needs to hear: it ends here.
func (d *dials) vain(now time.Time) (addresses []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for cc, since := range d.all {
		switch {
		case since.IsZero() || now.Sub(since) < dialFor || cc.GetState() == connectivity.Shutdown:
		case d.open[cc.Target()] == cc:
			addresses = append(addresses, cc.Target())
		default:
			d.end(cc)
		}
	}
	return addresses
}

// answers reports whether a ping from an address is to be answered: not if an answer waits
// already for the connection to it.
func (d *dials) answers(address string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed || d.agreed[address] != nil {
		return !d.closed
	}
	_, waits := d.ponged[address]
	d.ponged[address] = struct{}{}
	return !waits
}

// settled notes that nothing waits for a connection to an address any more.
func (d *dials) settled(address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.ponged, address)
}

func (d *dials) isClosed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.closed
}

// hangUp ends the connection to an address, or the attempt to make one. In between it calls tell,
// with whether the peer had agreed to talk over it: by that protoactor may dial anew at once, and
// the connection that it makes then is another one, which stays.
func (d *dials) hangUp(address string, tell func(talked bool)) {
	cc, talked := d.take(address)
	tell(talked)
	d.mu.Lock()
	defer d.mu.Unlock()
	if cc != nil && !d.closed {
		d.end(cc)
	}
}

// take forgets the newest connection to an address, and returns it.
func (d *dials) take(address string) (cc *grpc.ClientConn, talked bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	cc = d.open[address]
	s := d.agreed[address]
	delete(d.open, address)
	delete(d.agreed, address)
	return cc, s != nil && s.conn == cc
}

// end closes a connection and waits for nothing: a peer that does not read holds that up for
// seconds. The caller holds mu.
func (d *dials) end(cc *grpc.ClientConn) {
	d.closing.Go(func() { _ = cc.Close() }) // fails only if it is closed already
}

// close ends all connections; those that are dialled later are closed at once.
func (d *dials) close() {
	d.mu.Lock()
	for cc := range d.all {
		d.end(cc)
	}
	d.closed = true
	d.all, d.open, d.agreed, d.ponged = nil, nil, nil, nil
	d.mu.Unlock()
	d.closing.Wait()
}

// dialled is the stream of a connection. Once the lane has stopped it pretends to protoactor that
// its peer agreed to talk and then ended the stream: over an error it would sleep for two seconds
// on a goroutine that nobody can wake, and then dial again.
type dialled struct {
	grpc.ClientStream // nil if there is none, as the lane has stopped
	dials             *dials
	conn              *grpc.ClientConn
	address           string
	sending           sync.Mutex // gRPC takes one message at a time
	// the peer, or we in its place, agreed; of the goroutine that receives
	answered bool
}

// SendMsg implements grpc.ClientStream.
func (s *dialled) SendMsg(m any) error {
	if s.ClientStream == nil {
		return nil
	}
	s.sending.Lock()
	err := s.ClientStream.SendMsg(m)
	s.sending.Unlock()
	if err != nil && s.dials.isClosed() {
		return nil
	}
	return err
}

// RecvMsg implements grpc.ClientStream.
func (s *dialled) RecvMsg(m any) error {
	if s.ClientStream != nil {
		err := s.ClientStream.RecvMsg(m)
		if err != nil || !s.answered {
			s.dials.heard(s, err == nil)
		}
		if err == nil || !s.dials.isClosed() {
			if !s.answered {
				unlessHungUp(s.conn, err)
			}
			s.answered = true
			return err
		}
	}
	answer, ok := m.(*remote.RemoteMessage)
	if s.answered || !ok {
		return io.EOF
	}
	s.answered = true
	answer.MessageType = &remote.RemoteMessage_ConnectResponse{ConnectResponse: &remote.ConnectResponse{}}
	return nil
}

// CloseSend implements grpc.ClientStream.
func (s *dialled) CloseSend() error {
	if s.ClientStream == nil {
		return nil
	}
	s.sending.Lock()
	defer s.sending.Unlock()
	return s.ClientStream.CloseSend()
}
