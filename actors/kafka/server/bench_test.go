package server

import (
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/instrument/tracing"
)

// BenchmarkRequest is a request of 12 kB that is answered at once, over loopback: what reading,
// queueing and writing cost, with tracing off and on. None of the requests is sampled.
func BenchmarkRequest(b *testing.B) {
	for name, tracer := range map[string]*tracing.Tracer{"tracing off": nil, "tracing on": tracing.NewTracer(0, nil)} {
		b.Run(name, func(b *testing.B) {
			_, address, _ := serve(b, Options{Tracer: tracer}, echo)
			c, err := net.Dial("tcp", address)
			if err != nil {
				b.Fatal(err)
			}
			defer c.Close()
			request := encode(twelveKB(), 9, 1)
			answer := make([]byte, 1<<10)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := c.Write(request); err != nil {
					b.Fatal(err)
				}
				if _, err := io.ReadFull(c, answer[:4]); err != nil {
					b.Fatal(err)
				}
				if _, err := io.ReadFull(c, answer[:binary.BigEndian.Uint32(answer)]); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkConnect is a client that connects, asks for the versions and goes. Over TLS nearly all
// of it is cryptography, the client's among it: "TLS alone" is the same with nothing of ours.
func BenchmarkConnect(b *testing.B) {
	security, trusts := encrypted(b)
	_, open, _ := serve(b, Options{}, echo)
	_, closed, _ := serve(b, Options{Security: security}, echo)
	alone, err := tls.Listen("tcp", "127.0.0.1:0", security.Listener("PLAINTEXT").TLS)
	if err != nil {
		b.Fatal(err)
	}
	defer alone.Close()
	go answerAlone(alone)
	plain := func(address string) (net.Conn, error) { return net.Dial("tcp", address) }
	safe := func(address string) (net.Conn, error) { return tls.Dial("tcp", address, trusts) }
	for _, one := range []struct {
		name, address string
		dial          func(string) (net.Conn, error)
	}{{"plain", open, plain}, {"TLS", closed, safe}, {"TLS alone", alone.Addr().String(), safe}} {
		b.Run(one.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				c, err := one.dial(one.address)
				if err != nil {
					b.Fatal(err)
				}
				askVersions(b, c)
			}
		})
	}
}

// askVersions sends a request, reads how its answer begins, and goes.
func askVersions(b *testing.B, c net.Conn) {
	defer c.Close()
	_, err := c.Write(versions)
	if err == nil {
		_, err = io.ReadFull(c, make([]byte, 8))
	}
	if err != nil {
		b.Fatal(err)
	}
}

var versions = encode(kmsg.NewPtrApiVersionsRequest(), 3, 1)

// answerAlone answers a request of every client, whatever it is.
func answerAlone(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			if _, err := io.ReadFull(c, make([]byte, len(versions))); err == nil {
				c.Write(make([]byte, 8))
			}
		}()
	}
}

// twelveKB is a produce request; the server does not look into the records.
func twelveKB() *kmsg.ProduceRequest {
	p := kmsg.NewProduceRequestTopicPartition()
	p.Records = make([]byte, 12_000)
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic, topic.Partitions = "t", append(topic.Partitions, p)
	r := kmsg.NewPtrProduceRequest()
	r.Acks, r.TimeoutMillis, r.Topics = -1, 5000, append(r.Topics, topic)
	return r
}
