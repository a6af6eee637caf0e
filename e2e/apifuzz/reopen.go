package apifuzz

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/e2e/apifuzz/validreq"
)

// readBack has the node started again: all that hostile requests made it write it has to read, or
// one of them has cost others what they had.
func (r *run) readBack() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	before, err := survey(ctx, r.target.Open)
	if err != nil {
		return fmt.Errorf("what is there when all is over: %w", err)
	}
	r.target.Restart()
	after, err := survey(ctx, r.target.Open)
	if err == nil && before != after {
		err = fmt.Errorf("other topics than before: %s, not %s", after, before)
	}
	if wrong := r.target.Errors(); err == nil && len(wrong) > 0 {
		err = fmt.Errorf("the node complains:\n%s", strings.Join(wrong, "\n"))
	}
	if err != nil {
		return fmt.Errorf("after a restart: %w", err)
	}
	return nil
}

func survey(ctx context.Context, address string) (string, error) {
	h := validreq.New(ctx, address, "witness")
	h.Anonymous = true
	defer h.Close()
	return h.Survey()
}
