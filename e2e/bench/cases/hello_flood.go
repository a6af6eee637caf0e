package cases

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// helloConcurrency is the number of concurrent connections in runHelloFlood.
const helloConcurrency = 500

// runHelloFlood starts TLS handshakes with one node as fast as possible. It replays one ClientHello
// and disconnects at the first response byte, so only the node performs cryptographic work.
func runHelloFlood(ctx context.Context, t targetCluster, onStarted func()) (string, error) {
	hello, err := captureClientHello(t.tlsConfig)
	if err != nil {
		return "", err
	}
	var all sync.WaitGroup
	var first measure.FirstError
	var responses atomic.Int64
	begin := time.Now()
	for range helloConcurrency {
		all.Go(func() {
			for ctx.Err() == nil && first.Get() == nil {
				first.Set(sendClientHello(t.seeds[0], hello))
				responses.Add(1)
			}
		})
	}
	onStarted()
	all.Wait()
	return fmt.Sprintf("%.0f incomplete handshakes per minute",
		float64(responses.Load())/time.Since(begin).Minutes()), first.Get()
}

// captureClientHello returns an encoded TLS ClientHello.
func captureClientHello(tlsConfig *tls.Config) ([]byte, error) {
	client, server := net.Pipe()
	defer server.Close()
	config := tlsConfig.Clone()
	config.ServerName = "127.0.0.1"
	go tls.Client(client, config).Handshake() // fails when the pipe closes
	hello := make([]byte, 16<<10)
	n, err := server.Read(hello)
	return hello[:n], err
}

// sendClientHello connects, sends hello and waits for the first response byte.
func sendClientHello(to string, hello []byte) error {
	c, err := net.DialTimeout("tcp", to, time.Minute)
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(time.Minute))
	if _, err := c.Write(hello); err != nil {
		return err
	}
	_, err = c.Read(make([]byte, 1))
	return err
}
