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
	// idleDuration is the time for which partial requests stall and a valid client stays idle. It
	// exceeds the idle time after which a connection can be evicted.
	idleDuration = 2 * time.Second
	// exhaustionBatches is the number of 1 MB batches that the client then writes to force the
	// store to open files.
	exhaustionBatches = 150
)

// exhaustConnections ties up memory and file descriptors with connections that never complete a
// request. The probe must still succeed, and idleClient must resume on its existing connection.
func (r *fuzzRun) exhaustConnections(ctx context.Context, idleClient *validreq.Client) error {
	idleClient.Close() // Reconnect, because the connection may have timed out during a long run.
	if err := idleClient.Prepare(); err != nil {
		return fmt.Errorf("prepare for connection exhaustion: %w", err)
	}

	s := &stalledConnections{address: r.target.PlaintextAddress}
	defer s.closeAll()

	r.currentCases[0].Store("the first third of requests of 1 to 100 MiB")
	for _, size := range []int{1 << 20, 8 << 20, 32 << 20, 100 << 20} {
		s.sendPartialProduce(size)
	}
	select {
	case <-ctx.Done():
		return nil
	case <-time.After(idleDuration):
	}

	r.currentCases[0].Store("idle connections at twice the file descriptor limit")
	for range 2 * MaxOpenFiles {
		s.connect()
	}

	write := idleClient.ProduceRequest()
	write.Topics[0].Partitions[0].Records = batch.Build([]batch.Record{{Value: make([]byte, 1_000_000), Timestamp: 1}})
	for n := 0; n < exhaustionBatches && ctx.Err() == nil; n++ {
		if _, err := idleClient.Do(write); err != nil {
			return fmt.Errorf("previously idle client failed (%w) after %d MB; cases in flight: %s",
				err, n, r.inFlightCases())
		}
	}
	return nil
}

// stalledConnections holds connections that never complete a request. The node may reject or close
// them.
type stalledConnections struct {
	address string
	conns   []net.Conn
}

// connect opens another connection, or returns nil on failure.
func (s *stalledConnections) connect() net.Conn {
	c, err := net.DialTimeout("tcp", s.address, time.Second)
	if err != nil {
		return nil
	}
	s.conns = append(s.conns, c)
	return c
}

// sendPartialProduce sends the first third of a Produce request of size bytes.
func (s *stalledConnections) sendPartialProduce(size int) {
	c := s.connect()
	if c == nil {
		return
	}

	part := make([]byte, size/3)
	binary.BigEndian.PutUint32(part, uint32(size))
	binary.BigEndian.PutUint16(part[6:], 3) // the version
	go c.Write(part)                        // Write returns when the connection closes.
}

func (s *stalledConnections) closeAll() {
	for _, c := range s.conns {
		c.Close()
	}
}
