package apifuzz

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"time"

	"github.com/troupe-mq/troupe/e2e/apifuzz/validreq"
	"github.com/troupe-mq/troupe/protocol/batch"
)

const (
	// pause is for how long unfinished requests lie, and an honest client says nothing: longer than
	// a connection must be idle to give way to another.
	pause = 2 * time.Second
	// written is how many batches of a megabyte that client then writes, so that the store has to
	// open files.
	written = 150
)

// besiege has connections hold what they can without ever finishing a request. The witness is
// answered meanwhile, and a client that had paused goes on by the connection that it has.
func (r *run) besiege(ctx context.Context, paused *validreq.Client) error {
	paused.Close() // after a long run the node has closed it for being idle
	if err := paused.Prepare(); err != nil {
		return fmt.Errorf("before the siege: %w", err)
	}
	s := &siege{address: r.target.Open}
	defer s.lift()
	r.now[0].Store("requests of 1 to 100 MiB that end after a third")
	for _, size := range []int{1 << 20, 8 << 20, 32 << 20, 100 << 20} {
		s.begin(size)
	}
	select {
	case <-ctx.Done():
		return nil
	case <-time.After(pause):
	}
	r.now[0].Store("nothing, on twice as many connections as the node has descriptors")
	for range 2 * Descriptors {
		s.connect()
	}
	write := paused.Writing()
	write.Topics[0].Partitions[0].Records = batch.Build([]batch.Record{{Value: make([]byte, 1_000_000), Timestamp: 1}})
	for n := 0; n < written && ctx.Err() == nil; n++ {
		if _, err := paused.Ask(write); err != nil {
			return fmt.Errorf("a client that had paused could not go on (%w) after %d MB while this was sent: %s", err, n, r.sending())
		}
	}
	return nil
}

// siege is connections that only take. The node may refuse and close them as it likes.
type siege struct {
	address string
	all     []net.Conn
}

// connect opens one more, nil if it was refused.
func (s *siege) connect() net.Conn {
	c, err := net.DialTimeout("tcp", s.address, time.Second)
	if err != nil {
		return nil
	}
	s.all = append(s.all, c)
	return c
}

// begin sends the first third of a Produce request of so many bytes.
func (s *siege) begin(size int) {
	c := s.connect()
	if c == nil {
		return
	}
	part := make([]byte, size/3)
	binary.BigEndian.PutUint32(part, uint32(size))
	binary.BigEndian.PutUint16(part[6:], 3) // the version
	go c.Write(part)                        // ends with the connection
}

func (s *siege) lift() {
	for _, c := range s.all {
		c.Close()
	}
}
