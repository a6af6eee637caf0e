package cases

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// These control workloads isolate the unavoidable cost of the handshake and tenant workloads,
// giving a lower bound on their interference.

// runLocalHandshakes runs the handshake workload against an in-process listener instead of a
// broker. It models a broker that uses only idle CPU time for handshakes.
func runLocalHandshakes(ctx context.Context, _ targetCluster, onStarted func()) (string, error) {
	authority, err := certs.NewAuthority("bench")
	if err != nil {
		return "", err
	}
	l, err := listenTLS(authority)
	if err != nil {
		return "", err
	}
	defer l.Close()
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				_, _ = io.Copy(io.Discard, c) // the client reports handshake errors
			}()
		}
	}()
	tlsConfig := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
	tlsConfig.RootCAs.AddCert(authority.Certificate)
	return runHandshakes(ctx, targetCluster{seeds: []string{l.Addr().String()}, tlsConfig: tlsConfig}, onStarted)
}

// listenTLS starts a loopback listener with a certificate similar to a broker's.
func listenTLS(a *certs.Authority) (net.Listener, error) {
	chain, key, err := a.Issue(certs.Request{Name: "aside", Hosts: []string{"127.0.0.1"}})
	if err != nil {
		return nil, err
	}
	own, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, err
	}
	return tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{own}, MinVersion: tls.VersionTLS13,
	})
}

// chunkBytes is the write size of the control workloads.
const chunkBytes = 64 << 10

// writeAtRate calls write once per chunk at rate bytes per second, until ctx is done or a write
// fails.
func writeAtRate(ctx context.Context, rate int, write func() error) (string, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	begin, written := time.Now(), 0
	var err error
	// Cancellation is the expected result.
	_ = measure.Pace(ctx, rate/chunkBytes, time.Hour, func(time.Time) {
		written += chunkBytes
		if err = write(); err != nil {
			stop()
		}
	})
	return fmt.Sprintf("%.1f MiB/s in evenly paced chunks",
		float64(written)/measure.MiB/time.Since(begin).Seconds()), err
}

// runPacedTenant produces at the throttled tenant's quota in small, evenly paced records. It models
// a broker that splits large batches at no cost.
func runPacedTenant(ctx context.Context, t targetCluster, onStarted func()) (string, error) {
	client, err := t.newProducer(kgo.RoundRobinPartitioner(), kgo.ProducerLinger(0))
	if err != nil {
		return "", err
	}
	defer client.Close()
	value := make([]byte, chunkBytes)
	_, _ = rand.Read(value) // never fails
	onStarted()
	return writeAtRate(ctx, len(t.seeds)*tenantQuota, func() error {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		return client.ProduceSync(last, &kgo.Record{Value: value}).FirstErr()
	})
}

// runDiskWrites durably writes the throttled tenant's replicated byte rate directly to disk. This
// is the minimum I/O for any broker that fsyncs.
func runDiskWrites(ctx context.Context, t targetCluster, onStarted func()) (string, error) {
	const pieces = 128 // chunks in the circular file
	f, err := createPreallocatedFile(t.dir, pieces*chunkBytes)
	if err != nil {
		return "", err
	}
	piece, next := newAlignedChunk(), 0
	onStarted()
	summary, err := writeAtRate(ctx, len(t.seeds)*len(t.seeds)*tenantQuota, func() error {
		next++
		_, err := f.WriteAt(piece, int64(next%pieces*chunkBytes))
		return err
	})
	return summary, errors.Join(err, f.Close(), os.Remove(f.Name()))
}

// createPreallocatedFile creates a zero-filled file and opens it for synchronous writes.
func createPreallocatedFile(dir string, size int) (*os.File, error) {
	f, err := os.CreateTemp(dir, "disk")
	if err != nil {
		return nil, err
	}
	_, err = f.Write(make([]byte, size))
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return nil, err
	}
	return os.OpenFile(f.Name(), os.O_WRONLY|syncWriteFlags, 0)
}

// newAlignedChunk returns random data aligned for direct I/O.
func newAlignedChunk() []byte {
	b := make([]byte, 2*chunkBytes)
	_, _ = rand.Read(b) // never fails
	return b[-int(uintptr(unsafe.Pointer(unsafe.SliceData(b))))&(chunkBytes-1):][:chunkBytes]
}
