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

// fields are what an event has beside its time and its name.
type fields map[string]any

// events prints them as JSON. Safe for any goroutine.
type events struct {
	mu   sync.Mutex
	out  io.Writer
	fail func(error) // what nobody is told is of no use: this ends the run
}

func (e *events) say(name string, more fields) {
	rest := []byte("}")
	if more != nil {
		rest, _ = json.Marshal(more) // of texts and finite numbers
		rest[0] = ','
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, err := fmt.Fprintf(e.out, `{"timestamp":%d,"name":%q%s`+"\n", time.Now().UnixMilli(), name, cli.SanitizeJSON(rest)); err != nil {
		e.fail(unwritten{err})
	}
}

// text is a key or a value in an event.
func text(b []byte) any {
	if b == nil {
		return nil
	}
	return string(b)
}

// unheard is why events could not be printed, if that has ended a run. Ctrl-C is no failure.
func unheard(ctx context.Context) error {
	if lost, is := errors.AsType[unwritten](context.Cause(ctx)); is {
		return cli.CommandError(lost.error)
	}
	return nil
}

// unwritten is an error of the output.
type unwritten struct{ error }
