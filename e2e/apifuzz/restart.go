package apifuzz

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/e2e/apifuzz/validreq"
)

// verifyAfterRestart restarts the node and checks that it loads all state written during fuzzing.
// Unreadable state could cause data loss for other clients.
func (r *fuzzRun) verifyAfterRestart() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	before, err := describeState(ctx, r.target.PlaintextAddress)
	if err != nil {
		return fmt.Errorf("describe state before restart: %w", err)
	}

	r.target.Restart()

	after, err := describeState(ctx, r.target.PlaintextAddress)
	if err == nil && before != after {
		err = fmt.Errorf("topics changed: got %s, want %s", after, before)
	}
	if logErrors := r.target.Errors(); err == nil && len(logErrors) > 0 {
		err = fmt.Errorf("node logged errors:\n%s", strings.Join(logErrors, "\n"))
	}
	if err != nil {
		return fmt.Errorf("after a restart: %w", err)
	}
	return nil
}

func describeState(ctx context.Context, address string) (string, error) {
	h := validreq.New(ctx, address, "witness")
	h.Anonymous = true
	defer h.Close()
	return h.DescribeState()
}
