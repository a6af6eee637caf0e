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

// The disturbances here are parts of the crowd's and the greedy tenant's: they tell how little
// others could notice of those at best.

// crowdAside is the crowd at a listener of its own process, and asks no node: as if nodes made
// their handshakes in time that nobody else wants.
func crowdAside(ctx context.Context, _ target, counts func()) (string, error) {
	authority, err := certs.NewAuthority("bench")
	if err != nil {
		return "", err
	}
	l, err := listenBy(authority)
	if err != nil {
		return "", err
	}
	defer l.Close()
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				_, _ = io.Copy(io.Discard, c) // the client tells of a handshake that fails
			}()
		}
	}()
	trusts := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
	trusts.RootCAs.AddCert(authority.Certificate)
	return crowd(ctx, target{seeds: []string{l.Addr().String()}, trusts: trusts}, counts)
}

// listenBy listens on this machine, with a certificate like those of the nodes.
func listenBy(a *certs.Authority) (net.Listener, error) {
	chain, key, err := a.Issue(certs.Request{Name: "aside", Hosts: []string{"127.0.0.1"}})
	if err != nil {
		return nil, err
	}
	own, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, err
	}
	return tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{own}, MinVersion: tls.VersionTLS13})
}

// pieceBytes is what they write at a time.
const pieceBytes = 64 << 10

// evenly writes pieces, so many bytes a second, until ctx is done or one fails.
func evenly(ctx context.Context, rate int, write func() error) (string, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	begin, written := time.Now(), 0
	var err error
	// until it is cancelled
	_ = measure.Pace(ctx, rate/pieceBytes, time.Hour, func(time.Time) {
		written += pieceBytes
		if err = write(); err != nil {
			stop()
		}
	})
	return fmt.Sprintf("%.1f MiB/s in even pieces", float64(written)/measure.MiB/time.Since(begin).Seconds()), err
}

// modesty is a tenant that writes what the greedy one may, in small pieces and evenly: as if nodes
// cut its batches up, at no cost.
func modesty(ctx context.Context, t target, counts func()) (string, error) {
	client, err := t.producer(kgo.RoundRobinPartitioner(), kgo.ProducerLinger(0))
	if err != nil {
		return "", err
	}
	defer client.Close()
	value := make([]byte, pieceBytes)
	_, _ = rand.Read(value) // never fails
	counts()
	return evenly(ctx, len(t.seeds)*greedyRate, func() error {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		return client.ProduceSync(last, &kgo.Record{Value: value}).FirstErr()
	})
}

// bareDisk makes the bytes of all replicas of the greedy tenant durable, once, and asks no node:
// what any broker that syncs has to do.
func bareDisk(ctx context.Context, t target, counts func()) (string, error) {
	const pieces = 128 // of the file, which is written round and round
	f, err := writtenFile(t.dir, pieces*pieceBytes)
	if err != nil {
		return "", err
	}
	piece, next := alignedPiece(), 0
	counts()
	what, err := evenly(ctx, len(t.seeds)*len(t.seeds)*greedyRate, func() error {
		next++
		_, err := f.WriteAt(piece, int64(next%pieces*pieceBytes))
		return err
	})
	return what, errors.Join(err, f.Close(), os.Remove(f.Name()))
}

// writtenFile is a new file whose blocks are there, and whose writes are durable when they return.
func writtenFile(dir string, size int) (*os.File, error) {
	f, err := os.CreateTemp(dir, "disk")
	if err != nil {
		return nil, err
	}
	_, err = f.Write(make([]byte, size))
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return nil, err
	}
	return os.OpenFile(f.Name(), os.O_WRONLY|durably, 0)
}

// alignedPiece is random, and begins where a block may, as writes past the kernel's pages must.
func alignedPiece() []byte {
	b := make([]byte, 2*pieceBytes)
	_, _ = rand.Read(b) // never fails
	return b[-int(uintptr(unsafe.Pointer(unsafe.SliceData(b))))&(pieceBytes-1):][:pieceBytes]
}
