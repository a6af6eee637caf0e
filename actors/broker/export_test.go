package broker

import (
	"context"
	"net"
)

// DialAsPeer dials address with the verification that the console applies to other nodes.
func (b *Broker) DialAsPeer(ctx context.Context, address string) (net.Conn, error) {
	return b.newSASLListener(b.node.Addresses().Listeners[0], "itself:9092").Dial(ctx, "tcp", address)
}
