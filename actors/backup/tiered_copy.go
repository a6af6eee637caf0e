package backup

import (
	"context"

	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// tieredCopy copies the tiered objects of one partition from another bucket into the directory of
// the restored partition, which then owns them like its own uploads.
type tieredCopy struct {
	source   Repository
	bucket   objstore.Bucket
	dir      string
	logStart int64
	budget   downloadBudget
	progress *Tracker
	// check fails if the topic was deleted, because its directory is then no longer swept.
	check func() error

	copied map[string]bool // keys in dir from an interrupted restore
}

// run returns the manifest of the copies.
func (t *tieredCopy) run(ctx context.Context, m remotelog.Manifest) (remotelog.Manifest, error) {
	t.copied = make(map[string]bool)
	if err := t.bucket.List(ctx, t.dir, func(o objstore.Object) bool {
		t.copied[o.Key] = true
		return true
	}); err != nil {
		return nil, err
	}

	return t.copyManifest(ctx, m)
}

func (t *tieredCopy) copyManifest(ctx context.Context, m remotelog.Manifest) (remotelog.Manifest, error) {
	if err := t.check(); err != nil {
		return nil, err
	}

	m = m.From(t.logStart)
	limit := maxConcurrency
	if m[0].Level > 0 { // The segments of each page are copied concurrently.
		limit = 1
	}

	copies := make(remotelog.Manifest, len(m))
	return copies, t.source.forEachIndex(ctx, limit, len(m), func(ctx context.Context, i int) (err error) {
		if m[i].Level > 0 {
			copies[i], err = t.copyPage(ctx, m[i])
		} else {
			copies[i], err = t.copySegment(ctx, m[i])
		}
		return err
	})
}

// copyPage writes a new page, because a page contains the keys of its children.
func (t *tieredCopy) copyPage(ctx context.Context, page remotelog.Ref) (remotelog.Ref, error) {
	children, err := t.source.loadPage(ctx, page)
	if err == nil {
		children, err = t.copyManifest(ctx, children)
	}
	if err != nil {
		return page, err
	}

	object, ref := remotelog.EncodePage(children)
	ref.Key = t.keyOf(ref)
	return ref, t.bucket.Put(ctx, ref.Key, object)
}

func (t *tieredCopy) copySegment(ctx context.Context, s remotelog.Ref) (remotelog.Ref, error) {
	ref := s
	ref.Key = t.keyOf(s)
	if t.copied[ref.Key] {
		return ref, nil
	}

	return ref, t.budget.run(ctx, s, func() error {
		object, err := t.source.Bucket.Get(ctx, s.Key, 0, -1)
		if err != nil {
			return err
		}
		if _, err := decodeSegment(s, object, t.logStart); err != nil {
			return objstore.WrapError("decode", s.Key, err)
		}

		defer t.progress.add(0, s.Bytes)
		return t.bucket.Put(ctx, ref.Key, object)
	})
}

// keyOf returns the same key in every attempt. No leader reaches its epoch, so a sweep cannot
// mistake the copy for a failed upload before the partition has adopted it.
func (t *tieredCopy) keyOf(r remotelog.Ref) string {
	name := remotelog.Name{Start: r.Start, End: r.End, Epoch: tiering.CopiedEpoch, Digest: r.Digest, Level: r.Level}
	return t.dir + name.String()
}
