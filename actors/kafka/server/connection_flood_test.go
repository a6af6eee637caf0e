//go:build long

package server

import (
	"crypto/tls"
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The tests in this file need more than 1,024 file descriptors.

// Incomplete handshakes use bounded memory, and new clients need not wait for them to time out.
func TestPartialHandshakesDoNotBlockClients(t *testing.T) {
	security, clientTLS := newTLSSecurity(t)
	s, address, _ := startServer(t, Options{SlowCheckInterval: 20 * time.Millisecond, Security: security}, echo)
	const large, record = 60 << 10, 16 << 10
	hello := []byte{1, 0, large >> 8, large & 0xff} // message type and length
	hello = append(hello, make([]byte, 3*record-len(hello))...)
	var sent []byte
	for part := range slices.Chunk(hello, record) {
		sent = append(append(sent, 22, 3, 1, record>>8, record&0xff), part...)
	}
	dial(t, address).send(sent)
	polltest.Until(t, "handshake memory charged", func() bool { return s.preauthBudget.inUse() > 2*record })
	for range preauthBudgetBytes / (2 * record) { // exceeds the budget
		dial(t, address).send(sent)
	}
	if err := tls.Client(dial(t, address), clientTLS).Handshake(); err != nil {
		t.Errorf("handshake after stalled handshakes: %v", err)
	}
	if upperBound := int64(preauthBudgetBytes + preauthBudgetBytes/reserveDivisor +
		record); s.preauthBudget.inUse() > upperBound {
		t.Errorf("handshakes use %d bytes, want at most %d", s.preauthBudget.inUse(), upperBound)
	}
}
