// Package forward hands metrics that clients push on to a receiver of OpenTelemetry, with what is
// known of each client. Nobody waits for that: what the receiver does not take is lost and counted.
package forward

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
)

const (
	// mostWaiting bounds the bytes of clients' metrics that wait to be handed on.
	mostWaiting = 16 << 20
	// mostSent is about how many go at once: receivers take 4 MiB by gRPC if nobody says otherwise.
	mostSent = 2 << 20
	// patience is for how long the receiver may refuse or be away before metrics are given up.
	patience = 10 * time.Second
	// between is how long it is left alone in between.
	between = time.Second
)

// Options say where to, and from whom.
type Options struct {
	Endpoint string // URL of the receiver
	Protocol string // grpc or http
	Node     int32
	Logger   *slog.Logger
}

// Forwarder hands metrics of clients on to the receiver, on a goroutine of its own.
type Forwarder struct {
	to     *receiver
	about  []clientmetrics.Attribute // of the node
	log    *slog.Logger
	ending chan struct{} // closed when nothing more comes
	ctx    context.Context
	giveUp context.CancelFunc // what waits
	done   chan struct{}

	dropped, failed atomic.Uint64

	mu      sync.Mutex
	waiting [][]byte
	bytes   int
	came    chan struct{} // holds one if something waits
}

var _ clientmetrics.Receiver = (*Forwarder)(nil)

// New makes a Forwarder. End it with Shutdown.
func New(o Options) (*Forwarder, error) {
	to, err := newReceiver(o)
	if err != nil {
		return nil, fmt.Errorf("prepare to hand on metrics of clients: %w", err)
	}
	return start(to, o), nil
}

func start(to *receiver, o Options) *Forwarder {
	f := &Forwarder{to: to, log: o.Logger, ending: make(chan struct{}), done: make(chan struct{}), came: make(chan struct{}, 1)}
	f.about = []clientmetrics.Attribute{{Name: "troupe.node.id", Value: strconv.Itoa(int(o.Node))}}
	f.ctx, f.giveUp = context.WithCancel(context.Background())
	go f.run()
	return f
}

// Lost is how many pushes were not handed on: because too many waited, and because the receiver was
// away or refused them.
func (f *Forwarder) Lost() (dropped, failed uint64) { return f.dropped.Load(), f.failed.Load() }

// Take implements clientmetrics.Receiver. What there is no room for is counted and lost.
func (f *Forwarder) Take(from *clientmetrics.Client, metrics []byte) error {
	// By the first two receivers tell series of one program from those of another.
	known := []clientmetrics.Attribute{{Name: "service.name", Value: "kafka-client"}, {Name: "service.instance.id", Value: from.Instance.String()}}
	one, err := signed(metrics, append(append(known, from.Attributes()...), f.about...))
	if err != nil || len(one) == 0 {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.bytes+len(one) > mostWaiting {
		f.dropped.Add(1)
		return nil
	}
	f.waiting, f.bytes = append(f.waiting, one), f.bytes+len(one)
	select {
	case f.came <- struct{}{}:
	default:
	}
	return nil
}

// next takes what waits, up to about mostSent bytes. Metrics that are written one behind the other
// are metrics: all they are is a list.
func (f *Forwarder) next() (metrics []byte, pushes int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for pushes < len(f.waiting) && (pushes == 0 || len(metrics)+len(f.waiting[pushes]) <= mostSent) {
		metrics = append(metrics, f.waiting[pushes]...)
		f.waiting[pushes] = nil
		pushes++
	}
	f.waiting, f.bytes = f.waiting[pushes:], f.bytes-len(metrics)
	return metrics, pushes
}

func (f *Forwarder) run() {
	defer close(f.done)
	for {
		if metrics, pushes := f.next(); pushes > 0 {
			f.deliver(metrics, pushes)
			continue
		}
		select {
		case <-f.came:
		case <-f.ending:
			return
		}
	}
}

// deliver sends metrics until they are taken, or have been refused for too long. At the end each is
// tried once.
func (f *Forwarder) deliver(metrics []byte, pushes int) {
	ctx, cancel := context.WithTimeout(f.ctx, patience)
	defer cancel()
	for {
		again, err := f.to.send(ctx, metrics)
		if err == nil {
			return
		}
		if again {
			select {
			case <-time.After(between):
				continue
			case <-ctx.Done():
			case <-f.ending:
			}
		}
		f.failed.Add(uint64(pushes))
		f.log.Warn("metrics of clients could not be handed on", "pushes", pushes, "error", err)
		return
	}
}

// Shutdown hands on what waits, for as long as ctx allows.
func (f *Forwarder) Shutdown(ctx context.Context) error {
	close(f.ending)
	select {
	case <-f.done:
	case <-ctx.Done():
	}
	f.giveUp()
	<-f.done
	return errors.Join(ctx.Err(), f.to.close())
}
