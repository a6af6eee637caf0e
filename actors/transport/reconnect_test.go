package transport

import (
	"io"
	"net"
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Messages that left the fair queue during a dial would wait in protoactor, where nothing can pass
// them.
func TestBulkMessagesStayInFairQueueDuringDial(t *testing.T) {
	a := startSnapshotNode(t, 1, Security{})
	b := startSnapshotNode(t, 2, Security{})
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("listen for the bulk connection: %v", err)
	}
	defer proxy.Close()

	a.transport.SetPeer(2, Address{Control: b.transport.advertised.Control, Bulk: proxy.Addr().String()})
	b.transport.SetPeer(1, a.transport.advertised)
	polltest.Until(t, "the nodes connect", func() bool {
		p := a.transport.peer(2)
		return p.bootID.Load() == b.transport.bootID && !p.lost.Load() && p.up.Load()
	})

	// The dial cannot complete until the proxy forwards the connection.
	const copies, copyGroup, quietGroup = 20, 7, 9
	send := func(group storage.RaftGroupID, bytes int) {
		m := RaftMessage{RaftGroup: group, Message: testOffer(), Backlog: group == copyGroup}
		m.Message.Snapshot.Data = make([]byte, bytes)
		a.transport.Send(2, m)
	}
	for range copies {
		send(copyGroup, frameTarget)
	}
	dialed, err := proxy.Accept()
	if err != nil {
		t.Fatalf("accept the bulk connection: %v", err)
	}
	send(quietGroup, 1)
	forward(t, dialed, b.transport.advertised.Bulk)

	ahead := 0
	for polltest.Receive(t, "a message arrives", b.received) != "offer 9 from 1: \x00" {
		ahead++
	}
	if ahead > 1 {
		t.Errorf("the quiet group waited behind %d of %d messages, want at most 1", ahead, copies)
	}
}

// forward connects conn to an address until the test ends.
func forward(t *testing.T, conn net.Conn, address string) {
	t.Helper()

	target, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatalf("dial %s: %v", address, err)
	}
	t.Cleanup(func() {
		conn.Close()
		target.Close()
	})

	go func() { _, _ = io.Copy(target, conn) }()
	go func() { _, _ = io.Copy(conn, target) }()
}
