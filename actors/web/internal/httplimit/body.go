package httplimit

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/actors/internal/stall"
)

const (
	// MaxUnauthenticatedBodyBytes is the largest body that a server reads before authentication.
	MaxUnauthenticatedBodyBytes = 64 << 10
	// ReadTimeout limits the time to receive a request's headers, and the time by which its body can
	// fall behind stall.MinBytesPerSecond.
	ReadTimeout = 5 * time.Second
	// fieldBytes estimates the memory of a parsed header field or parameter, without its text.
	fieldBytes = 96
	// maxFormFields is the number of parameters or multipart headers above which net/http fails.
	maxFormFields = 10_000
)

// FieldMemory estimates the bytes to which headers, a query or a form expand when parsed.
func FieldMemory(text []byte) int64 {
	fields := bytes.Count(text, []byte("\n")) + bytes.Count(text, []byte("&"))
	return int64(2*len(text) + min(fields, maxFormFields)*fieldBytes)
}

// ReadBody reads the body of r and charges it to the account of ctx. It fails if the client is too
// slow; see ReadTimeout. It returns an *http.MaxBytesError if the body exceeds limit bytes, and
// reqmem.ErrExhausted if ctx ends while it waits for memory.
func ReadBody(ctx context.Context, w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	// The memory is reserved before the read, so a body of unknown length is charged the limit. The
	// unused part is returned afterwards.
	size := r.ContentLength
	if size < 0 || size > limit {
		size = limit
	}
	_, err := reqmem.Reserve(ctx, size)
	if err != nil {
		return nil, err
	}

	control := http.NewResponseController(w)
	body, err := io.ReadAll(&bodyReader{
		ctx: ctx, body: http.MaxBytesReader(w, r.Body, limit), control: control,
	})
	if err != nil {
		return nil, err
	}

	_ = control.SetReadDeadline(time.Time{})
	reqmem.Adjust(ctx, int64(len(body))-size)
	return body, nil
}

// bodyReader applies the time limits to a request body.
type bodyReader struct {
	ctx     context.Context
	body    io.Reader
	control *http.ResponseController
	lag     stall.Lag
}

// Read implements io.Reader.
func (r *bodyReader) Read(b []byte) (int, error) {
	start := time.Now()
	_ = r.control.SetReadDeadline(start.Add(r.lag.Remaining(ReadTimeout))) // unsupported only in process

	n, err := Transfer(r.ctx, r.body.Read, b)
	r.lag.Record(n, time.Since(start))
	return n, err
}

// BufferForm replaces the body of r with the result of ReadBody, and reserves the memory to parse
// it. If it fails, it responds with an error and returns false.
func BufferForm(ctx context.Context, w http.ResponseWriter, r *http.Request, limit int64) bool {
	body, err := ReadBody(ctx, w, r, limit)
	if err == nil {
		_, err = reqmem.Reserve(ctx, FieldMemory(body))
	}

	status := http.StatusBadRequest
	switch {
	case err == nil:
		r.Body = io.NopCloser(bytes.NewReader(body))
		return true
	case errors.Is(err, reqmem.ErrExhausted):
		status = http.StatusServiceUnavailable
	case errors.As(err, new(*http.MaxBytesError)):
		status = http.StatusRequestEntityTooLarge
	}
	http.Error(w, "cannot read request body: "+err.Error(), status)
	return false
}
