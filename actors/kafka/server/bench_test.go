package server

import (
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
)

// BenchmarkRequest measures reading, queueing and responding to a 12 kB request over loopback, with
// tracing off and on. No request is sampled.
func BenchmarkRequest(b *testing.B) {
	for name, tracer := range map[string]*tracing.Tracer{"tracing off": nil, "tracing on": tracing.NewTracer(0, nil)} {
		b.Run(name, func(b *testing.B) {
			_, address, _ := startServer(b, Options{Tracer: tracer}, echo)
			c, err := net.Dial("tcp", address)
			if err != nil {
				b.Fatal(err)
			}
			defer c.Close()
			request := encode(newProduce12KB(), 9, 1)
			response := make([]byte, 1<<10)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := c.Write(request); err != nil {
					b.Fatal(err)
				}
				if _, err := io.ReadFull(c, response[:4]); err != nil {
					b.Fatal(err)
				}
				if _, err := io.ReadFull(c, response[:binary.BigEndian.Uint32(response)]); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkConnect measures a connect, an ApiVersions request and a disconnect. Client and server
// cryptography dominate with TLS. "TLS alone" is the baseline without the server.
func BenchmarkConnect(b *testing.B) {
	security, clientTLS := newTLSSecurity(b)
	_, open, _ := startServer(b, Options{}, echo)
	_, closed, _ := startServer(b, Options{Security: security}, echo)
	bare, err := tls.Listen("tcp", "127.0.0.1:0", security.Listener("PLAINTEXT").TLS)
	if err != nil {
		b.Fatal(err)
	}
	defer bare.Close()
	go serveBareTLS(bare)
	plain := func(address string) (net.Conn, error) { return net.Dial("tcp", address) }
	dialTLS := func(address string) (net.Conn, error) { return tls.Dial("tcp", address, clientTLS) }
	for _, tc := range []struct {
		name, address string
		dial          func(string) (net.Conn, error)
	}{{"plain", open, plain}, {"TLS", closed, dialTLS}, {"TLS alone", bare.Addr().String(), dialTLS}} {
		b.Run(tc.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				c, err := tc.dial(tc.address)
				if err != nil {
					b.Fatal(err)
				}
				requestVersions(b, c)
			}
		})
	}
}

// requestVersions sends ApiVersions, reads the response header and closes c.
func requestVersions(b *testing.B, c net.Conn) {
	defer c.Close()
	_, err := c.Write(versionsRequest)
	if err == nil {
		_, err = io.ReadFull(c, make([]byte, 8))
	}
	if err != nil {
		b.Fatal(err)
	}
}

var versionsRequest = encode(kmsg.NewPtrApiVersionsRequest(), 3, 1)

// serveBareTLS sends a fixed response to the first request of each connection.
func serveBareTLS(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			if _, err := io.ReadFull(c, make([]byte, len(versionsRequest))); err == nil {
				c.Write(make([]byte, 8))
			}
		}()
	}
}

// newProduce12KB returns a Produce request with placeholder records, which the server does not
// parse.
func newProduce12KB() *kmsg.ProduceRequest {
	p := kmsg.NewProduceRequestTopicPartition()
	p.Records = make([]byte, 12_000)
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic, topic.Partitions = "t", append(topic.Partitions, p)
	r := kmsg.NewPtrProduceRequest()
	r.Acks, r.TimeoutMillis, r.Topics = -1, 5000, append(r.Topics, topic)
	return r
}
