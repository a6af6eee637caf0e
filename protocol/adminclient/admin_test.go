package adminclient

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestAWaitForACoordinatorEndsWithItsCommand(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	asked := 0
	_, err := coordinated(ctx, func(context.Context, string) (int, error) {
		if asked++; asked == 2 {
			cancel()
		}
		return 0, kerr.CoordinatorNotAvailable
	}, "g")
	if err != kerr.CoordinatorNotAvailable || asked != 2 {
		t.Errorf("%v after %d questions", err, asked)
	}
}
