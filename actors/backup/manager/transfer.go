package manager

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/internal/stall"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// A transfer is an RPC that moves segments between a node and the object store. Its duration
// depends on the link and on the transfers that precede it, so neither side has a fixed deadline.
// The handler watches the progress that the bucket reports, and the caller polls the handler. The
// bucket enforces the minimum rate of each request.
const (
	transferStallTimeout = 3 * time.Minute
	progressPollInterval = 5 * time.Second
)

var errTransferStalled = fmt.Errorf("the segment transfer made no progress for %v: "+
	"check the node's disk, its replicas and its access to the object store", transferStallTimeout)

// transferRequest is the transfer RPC's request.
type transferRequest[Req any] struct {
	ID      uint64 `json:"ID"` // see progressRPC
	Request Req    `json:"Request"`
}

var progressRPC = rpc.Method[progressRequest, progressResult]{Name: "backup-progress"}

type progressRequest struct {
	ID uint64 `json:"ID"`
}

type progressResult struct {
	// Bytes includes the transfers that this transfer has waited for. It is 0 if it is not running.
	Bytes int64 `json:"Bytes"`
}

// transferTable tracks the transfers that a node serves, and limits their concurrency. It is safe
// for concurrent use.
type transferTable struct {
	slots chan struct{} // one element per free slot

	mu      sync.Mutex
	running map[uint64]*atomic.Int64     // progress by ID
	waiting map[context.Context]struct{} // transfers that wait for a slot
}

func newTransferTable() *transferTable {
	t := &transferTable{
		slots:   make(chan struct{}, maxTransfers),
		running: make(map[uint64]*atomic.Int64),
		waiting: make(map[context.Context]struct{}),
	}
	for range maxTransfers {
		t.slots <- struct{}{}
	}
	return t
}

func (t *transferTable) add(id uint64) *atomic.Int64 {
	t.mu.Lock()
	defer t.mu.Unlock()

	progress := new(atomic.Int64)
	t.running[id] = progress
	return progress
}

func (t *transferTable) remove(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.running, id)
}

func (t *transferTable) handleProgress(_ metadata.NodeID, r progressRequest) (progressResult, error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if progress := t.running[r.ID]; progress != nil {
		return progressResult{Bytes: progress.Load()}, nil
	}
	return progressResult{}, nil
}

func (t *transferTable) setWaiting(ctx context.Context, waiting bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if waiting {
		t.waiting[ctx] = struct{}{}
	} else {
		delete(t.waiting, ctx)
	}
}

// reportToWaiters counts the progress of a slot's holder for the transfers that wait for it.
func (t *transferTable) reportToWaiters(bytes int) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for ctx := range t.waiting {
		objstore.ReportProgress(ctx, bytes)
	}
}

// acquireSlot blocks until the transfer may buffer a segment. The caller must use the returned
// context for its requests.
func (t *transferTable) acquireSlot(
	ctx context.Context, r actors.Runtime,
) (holder context.Context, release func(), err error) {
	t.setWaiting(ctx, true)
	defer t.setWaiting(ctx, false)

	if r.Wait(actors.Forever, t.slots, ctx.Done()) != 0 {
		return nil, nil, fmt.Errorf("wait for other segment transfers: %w", ctx.Err())
	}
	return objstore.WithProgress(ctx, t.reportToWaiters), func() { t.slots <- struct{}{} }, nil
}

// serveTransfer registers a blocking handler whose context ends when it stops making progress.
func serveTransfer[Req, Resp any](
	m *Manager, t *rpc.Registry, method rpc.Method[transferRequest[Req], Resp],
	handle func(context.Context, Req) (Resp, error),
) {
	method.HandleInGoroutine(t, func(_ metadata.NodeID, r transferRequest[Req]) (Resp, error) {
		progress := m.transfers.add(r.ID)
		defer m.transfers.remove(r.ID)

		ctx, cancel := stall.Timeout(m.node.Context, m.node, transferStallTimeout)
		defer cancel()
		report := func(bytes int) {
			progress.Add(int64(bytes))
			stall.Renew(ctx) // The bucket enforces the minimum rate.
		}

		response, err := handle(objstore.WithProgress(ctx, report), r.Request)
		return response, explainStall(ctx, err)
	})
}

// callTransfer sends a transfer RPC, and waits for as long as its handler makes progress.
func callTransfer[Req, Resp any](
	ctx context.Context, m *Manager, method rpc.Method[transferRequest[Req], Resp], to metadata.NodeID, r Req,
) (none Resp, err error) {
	if m.node.Stopped() {
		return none, nodectx.ErrStopping
	}

	id := actors.Random()
	ctx, cancel := stall.Timeout(ctx, m.node, transferStallTimeout)
	defer cancel()

	m.node.StartTask(func() {
		var latest int64
		for m.node.Wait(progressPollInterval, ctx.Done(), m.node.Stopping) < 0 {
			progress, err := call(ctx, m, progressRPC, controlTimeout, to, progressRequest{ID: id})
			if err == nil && progress.Bytes > latest {
				latest = progress.Bytes
				stall.Renew(ctx)
			}
		}
	})

	response, err := method.Call(ctx, m.options.RPCs, to, transferRequest[Req]{ID: id, Request: r})
	return response, explainStall(ctx, err)
}

// explainStall returns a transfer's error, with the reason if ctx ended because it stalled.
func explainStall(ctx context.Context, err error) error {
	if err != nil && stall.Expired(ctx) {
		return fmt.Errorf("%w: %w", errTransferStalled, err)
	}
	return err
}
