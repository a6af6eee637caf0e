package server

import (
	"cmp"
	"net"
	"sync"
)

// A Fetch response consists of many short buffers. crypto/tls has no vectored write: it starts a
// record for each buffer, and uses a system call for each record. Copying the whole response first
// would avoid the short records, but the copy leaves the CPU cache before it is encrypted.
//
// The writer therefore gathers, encrypts and sends a few full records at a time.
const (
	maxTLSRecordBytes = 16 << 10 // plaintext in a full TLS record (RFC 8446, section 5.1)
	maxTLSWriteBytes  = 4 * maxTLSRecordBytes
	// tlsOverheadBytes covers record headers and authentication tags, even for the small records
	// with which crypto/tls starts a connection.
	tlsOverheadBytes = maxTLSWriteBytes / 16
)

// tlsWriteBuffer is the memory of one write. An idle connection holds none.
type tlsWriteBuffer struct {
	plaintext  [maxTLSWriteBytes]byte
	ciphertext [maxTLSWriteBytes + tlsOverheadBytes]byte
}

var tlsWriteBuffers = sync.Pool{New: func() any { return new(tlsWriteBuffer) }}

// writeTLS sends chunk through session, whose transport must be socket. It returns the number of
// plaintext bytes in the writes that succeeded.
func writeTLS(session net.Conn, socket *corkedConn, chunk net.Buffers) (int64, error) {
	isOneRecord := len(chunk) == 1 && len(chunk[0]) <= maxTLSRecordBytes
	if isOneRecord {
		return chunk.WriteTo(session)
	}

	buffer := tlsWriteBuffers.Get().(*tlsWriteBuffer)
	defer tlsWriteBuffers.Put(buffer)

	var written int64
	for len(chunk) > 0 {
		n, _ := chunk.Read(buffer.plaintext[:]) // its only error is io.EOF, which ends the loop

		socket.cork(buffer.ciphertext[:0])
		_, encryptErr := session.Write(buffer.plaintext[:n])
		sendErr := socket.uncork()
		if err := cmp.Or(encryptErr, sendErr); err != nil {
			return written, err
		}

		written += int64(n)
	}
	return written, nil
}

// corkedConn is the socket below TLS. Like TCP_CORK, it combines consecutive writes. It is safe for
// concurrent use, because the connection's reader also writes alerts and key updates.
type corkedConn struct {
	net.Conn

	mu      sync.Mutex // held during a write to Conn
	pending []byte     // nil unless corked
	// err is the result of a failed uncork, which crypto/tls has not seen. The socket may have sent
	// part of a record, so it must not send another.
	err error
}

// Write implements net.Conn.
func (c *corkedConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.err != nil {
		return 0, c.err
	}
	if c.pending == nil {
		return c.Conn.Write(b)
	}

	c.pending = append(c.pending, b...)
	return len(b), nil
}

// cork collects the following writes in buffer, which must be empty but not nil.
func (c *corkedConn) cork(buffer []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.pending = buffer
}

// uncork sends the collected writes, and no longer uses their buffer.
func (c *corkedConn) uncork() error {
	c.mu.Lock()
	defer c.mu.Unlock()

	if len(c.pending) > 0 {
		_, c.err = c.Conn.Write(c.pending)
	}
	c.pending = nil
	return c.err
}
