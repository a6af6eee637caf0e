//go:build long

package server

import (
	"crypto/tls"
	"slices"
	"testing"
	"time"
)

// The tests in this file need more than 1,024 file descriptors.

// Handshakes that are begun and do not arrive take no memory without bound, and keep nobody from
// coming in for as long as they may take.
func TestHalfHandshakesKeepNobodyWaiting(t *testing.T) {
	security, trusts := encrypted(t)
	s, address, _ := serve(t, Options{SlowCheckInterval: 20 * time.Millisecond, Security: security}, echo)
	const large, record = 60 << 10, 16 << 10
	hello := []byte{1, 0, large >> 8, large & 0xff} // the message, and how long it is to be
	hello = append(hello, make([]byte, 3*record-len(hello))...)
	var sent []byte
	for part := range slices.Chunk(hello, record) {
		sent = append(append(sent, 22, 3, 1, record>>8, record&0xff), part...)
	}
	dial(t, address).send(sent)
	eventually(t, "what is kept of a handshake is counted", func() bool { return s.preauthBudget.inUse() > 2*record })
	for range preauthBudgetBytes / (2 * record) { // more than there is for all
		dial(t, address).send(sent)
	}
	if err := tls.Client(dial(t, address), trusts).Handshake(); err != nil {
		t.Errorf("behind handshakes that do not arrive: %v", err)
	}
	if upperBound := int64(preauthBudgetBytes + preauthBudgetBytes/reserveDivisor + record); s.preauthBudget.inUse() > upperBound {
		t.Errorf("handshakes take %d bytes, at most %d", s.preauthBudget.inUse(), upperBound)
	}
}
