package world

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// Bucket is the simulated object store. Nodes use it if the scenario sets object.store.url.
type Bucket struct {
	*objstore.Memory // direct access, without latency or faults
	// FaultPermille is the rate of requests that are rejected, stall, lose their response or return
	// corrupt data.
	FaultPermille int
	Requests      int // excludes the marker, which the metadata leader renews periodically
	RemoteReads   int // successful reads of segments
}

var errBucketFault = errors.New("injected object store fault")

// bucketClient is the connection of one process to the Bucket.
type bucketClient struct{ p *Process }

// do runs an operation on the server after a delay. The operation can take effect after the client
// has timed out or crashed.
func (c bucketClient) do(ctx context.Context, key string, operation func(*Bucket) error) error {
	w := c.p.world
	if !strings.Contains(key, tiering.MarkerKey("")) {
		w.Bucket.Requests++
	}

	delay := w.RandDuration(60 * time.Millisecond)
	execute, respond := true, true
	if w.Permille(w.Bucket.FaultPermille) {
		switch w.RandIntN(3) {
		case 0: // The request is rejected.
			execute, respond = false, false
		case 1: // The request takes effect, but the client receives an error.
			respond = false
		default: // The request stalls.
			delay = w.RandDuration(MaxBucketStall)
		}
	}

	err := objstore.WrapError("request", key, errBucketFault)
	done := make(chan struct{})
	w.After(delay, func() {
		if execute {
			if result := operation(w.Bucket); respond {
				err = result
			}
		}
		c.p.After(w.RandDuration(60*time.Millisecond), func() { close(done) })
	})

	if (Runtime{c.p}).Wait(actors.Forever, done, ctx.Done()) != 0 {
		return objstore.WrapError("request", key, context.DeadlineExceeded)
	}
	return err
}

// MaxBucketStall is the maximum delay before a stalled request takes effect.
const MaxBucketStall = 5 * time.Second

func (c bucketClient) Put(ctx context.Context, key string, data []byte) error {
	return c.do(ctx, key, func(b *Bucket) error {
		c.p.world.Tracef(c.p, "put object %s", key)
		if _, immutable := remotelog.ParseName(key); immutable && b.Has(key) {
			c.p.world.ReportViolation(NoDataLoss, "%s overwrote object %s", c.p.Name(), key)
		}
		return b.Put(ctx, key, data)
	})
}

// Has reports whether an object exists.
func (b *Bucket) Has(key string) bool {
	_, err := b.Get(context.Background(), key, 0, 0)
	return err == nil
}

func (c bucketClient) Get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	var data []byte
	err := c.do(ctx, key, func(b *Bucket) (err error) {
		data, err = b.Get(ctx, key, offset, length)
		return err
	})
	if err != nil {
		return nil, err
	}

	w := c.p.world
	if name, ok := remotelog.ParseName(key); ok && name.Level == 0 {
		w.Bucket.RemoteReads++
	}

	if len(data) > 0 && w.Permille(w.Bucket.FaultPermille/4) {
		data[w.RandIntN(len(data))] ^= 1
	}
	return data, nil
}

func (c bucketClient) List(ctx context.Context, prefix string, visit func(objstore.Object) bool) error {
	var objects []objstore.Object
	err := c.do(ctx, prefix, func(b *Bucket) error {
		objects = b.Objects(prefix)
		return nil
	})

	for err == nil && len(objects) > 0 && visit(objects[0]) {
		objects = objects[1:]
	}
	return err
}

func (c bucketClient) ListDirs(ctx context.Context, prefix string) ([]string, error) {
	var dirs []string
	err := c.do(ctx, prefix, func(b *Bucket) (err error) {
		dirs, err = b.ListDirs(ctx, prefix)
		return err
	})
	return dirs, err
}

func (c bucketClient) Delete(ctx context.Context, key string) error {
	return c.do(ctx, key, func(b *Bucket) error {
		c.p.world.Tracef(c.p, "delete object %s", key)
		return b.Delete(ctx, key)
	})
}

func (bucketClient) Close() error { return nil }

// checkRemoteLog verifies that committed uploads cover the records that a replica has deleted
// locally.
func (w *World) checkRemoteLog(p *Process, v *replica.View) {
	remote := v.Remote()
	deletedLocally := v.LocalStart() > v.LogStart
	if deletedLocally && (remote.End() < v.LocalStart() || remote[0].Start > v.LogStart) {
		w.ReportViolation(NoDataLoss, "%s: Raft group %d deleted offsets %d-%d locally, but its uploads end at %d",
			p.Name(), v.RaftGroup, v.LogStart, v.LocalStart(), remote.End())
	}
}

// ReadRemoteLog returns the batches of all segments that v references, and adds the keys of the
// segments and pages to referenced. It bypasses the nodes, and reports a violation if an object is
// missing or corrupt.
func (w *World) ReadRemoteLog(v *replica.View, referenced map[string]bool) (all []byte) {
	ctx := context.Background()
	load := func(page remotelog.Ref) (remotelog.Manifest, error) {
		referenced[page.Key] = true
		return tiering.PageLoader(ctx, w.Bucket)(page)
	}

	var readErr error
	err := v.Remote().Walk(v.LogStart, load, func(r remotelog.Ref) bool {
		referenced[r.Key] = true
		var data []byte
		if data, readErr = w.Bucket.Get(ctx, r.Key, 0, -1); readErr == nil {
			_, data, readErr = remotelog.ParseSegment(data)
		}
		all = append(all, data...)
		return readErr == nil
	})

	err = errors.Join(err, readErr)
	if err != nil {
		w.ReportViolation(NoDataLoss, "the remote log of Raft group %d is unreadable: %v", v.RaftGroup, err)
	}
	return all
}
