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

// besiegers is how many connections of a siege wait for the node at any moment.
const besiegers = 500

// siege has one node begin TLS handshakes as fast as it will. It says the same hello each time and
// leaves at the first byte of the answer, so that all the work is the node's.
func siege(ctx context.Context, t target, counts func()) (string, error) {
	hello, err := helloOf(t.trusts)
	if err != nil {
		return "", err
	}
	var all sync.WaitGroup
	var first measure.FirstError
	var answered atomic.Int64
	begin := time.Now()
	for range besiegers {
		all.Go(func() {
			for ctx.Err() == nil && first.Get() == nil {
				first.Set(greet(t.seeds[0], hello))
				answered.Add(1)
			}
		})
	}
	counts()
	all.Wait()
	return fmt.Sprintf("%.0f handshakes a minute that are only begun", float64(answered.Load())/time.Since(begin).Minutes()), first.Get()
}

// helloOf is what a client says first.
func helloOf(trusts *tls.Config) ([]byte, error) {
	here, there := net.Pipe()
	defer there.Close()
	config := trusts.Clone()
	config.ServerName = "127.0.0.1"
	go tls.Client(here, config).Handshake() // it fails when nobody answers
	hello := make([]byte, 16<<10)
	n, err := there.Read(hello)
	return hello[:n], err
}

// greet says a hello, and waits until its answer begins.
func greet(to string, hello []byte) error {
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
