package verifiable

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// fields holds an event's attributes other than its timestamp and name.
type fields map[string]any

// eventWriter prints events as JSON lines. It is safe for concurrent use.
type eventWriter struct {
	mu   sync.Mutex
	out  io.Writer
	fail func(error) // aborts the run if an event cannot be written
}

func (e *eventWriter) emitEvent(name string, more fields) {
	rest := []byte("}")
	if more != nil {
		rest, _ = json.Marshal(more) // strings and finite numbers always encode
		rest[0] = ','
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, err := fmt.Fprintf(e.out, `{"timestamp":%d,"name":%q%s`+"\n", time.Now().UnixMilli(), name,
		cli.SanitizeJSON(rest)); err != nil {
		e.fail(outputError{err})
	}
}

// stringOrNil converts a key or value to a JSON string or null.
func stringOrNil(b []byte) any {
	if b == nil {
		return nil
	}
	return string(b)
}

// outputFailure returns the write error that canceled ctx, or nil for any other cause, such as
// Ctrl-C.
func outputFailure(ctx context.Context) error {
	if lost, is := errors.AsType[outputError](context.Cause(ctx)); is {
		return cli.CommandError(lost.error)
	}
	return nil
}

// outputError wraps a failure to write an event.
type outputError struct{ error }
