package httplimit

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlotsIsolateClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewSlots()
		var releases []func()
		admits := func(client string) bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			release, err := a.Acquire(ctx, client)
			if err == nil {
				releases = append(releases, release)
			}
			return err == nil
		}
		for admits("busy") {
		}
		busy := len(releases)
		for admits(fmt.Sprint(len(releases))) {
		}
		for _, release := range releases {
			release()
		}
		if busy != MaxRequestsPerClient || len(releases) != MaxRequests || len(a.clients) != 0 {
			t.Errorf("admitted %d requests of one client and %d in total; %d clients remain",
				busy, len(releases), len(a.clients))
		}
	})
}
