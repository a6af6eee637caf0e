package objstore

import (
	"context"
	"io"
)

type progressKey struct{}

// WithProgress returns a context whose requests call report as they transfer bytes, so that the
// caller can distinguish a slow request from a stalled one. The functions of parent contexts are
// called too.
//
// report must be safe for concurrent use and must not block. It can be called after the request has
// returned, and repeatedly for the same bytes.
func WithProgress(ctx context.Context, report func(bytes int)) context.Context {
	return context.WithValue(ctx, progressKey{}, func(bytes int) {
		report(bytes)
		ReportProgress(ctx, bytes)
	})
}

// ReportProgress reports transferred bytes to the caller of a request. See WithProgress.
func ReportProgress(ctx context.Context, bytes int) {
	if report, ok := ctx.Value(progressKey{}).(func(int)); ok && bytes > 0 {
		report(bytes)
	}
}

// maxStepBytes limits a read, because some readers return only when the buffer is full.
const maxStepBytes = 256 << 10

// ProgressReader returns a reader that reports the bytes of r as progress. See WithProgress.
func ProgressReader(ctx context.Context, r io.Reader) io.Reader {
	return progressReader{ctx: ctx, inner: r}
}

type progressReader struct {
	ctx   context.Context
	inner io.Reader
}

// Read implements io.Reader.
func (r progressReader) Read(b []byte) (int, error) {
	n, err := r.inner.Read(b[:min(len(b), maxStepBytes)])
	ReportProgress(r.ctx, n)
	return n, err
}
