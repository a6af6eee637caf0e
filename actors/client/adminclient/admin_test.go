package adminclient

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestCoordinatorRetryStopsOnCancel(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	calls := 0
	_, err := withCoordinatorRetry(ctx, func(context.Context, string) (int, error) {
		if calls++; calls == 2 {
			cancel()
		}
		return 0, kerr.CoordinatorNotAvailable
	}, "g")
	if err != kerr.CoordinatorNotAvailable || calls != 2 {
		t.Errorf("got %v after %d calls, want COORDINATOR_NOT_AVAILABLE after 2", err, calls)
	}
}
