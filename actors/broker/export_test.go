package broker

import (
	"context"
	"net"
)

// DialAsPeer connects to an address as the console does to that of another node.
func (b *Broker) DialAsPeer(ctx context.Context, address string) (net.Conn, error) {
	return b.newSASLListener(b.node.Addresses().Listeners[0], "itself:9092").Dial(ctx, "tcp", address)
}
