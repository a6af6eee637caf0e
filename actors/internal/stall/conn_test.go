package stall

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// Package source tests the reads of a Conn together with franz-go.
func TestConnWritesUntilBrokerStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout, interval, chunks = 10 * time.Second, 7 * time.Second, 5
		client, broker := net.Pipe()
		conn := NewConn(client, func() {})
		go func() {
			for range chunks {
				time.Sleep(interval) //nolint:forbidigo // advances the synctest clock
				_, _ = io.CopyN(io.Discard, broker, writeChunkBytes)
			}
		}()

		start := time.Now()
		if err := conn.SetWriteDeadline(start.Add(timeout)); err != nil {
			t.Fatal(err)
		}
		n, err := conn.Write(make([]byte, 1<<20))

		if n != chunks*writeChunkBytes {
			t.Errorf("wrote %d bytes, want %d", n, chunks*writeChunkBytes)
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("got error %v, want %v", err, os.ErrDeadlineExceeded)
		}
		if elapsed, want := time.Since(start), chunks*interval+timeout; elapsed != want {
			t.Errorf("failed after %v, want %v", elapsed, want)
		}
	})
}
