package logthrottle

import (
	"testing"
	"time"
)

func TestKeyed(t *testing.T) {
	var k Keyed
	for _, c := range []struct {
		second int64
		allow  bool
	}{{100, true}, {109, false}, {110, true}, {120, true}, {50, true}} {
		if allow := k.Allow(time.Unix(c.second, 0), "a", 10*time.Second); allow != c.allow {
			t.Errorf("got Allow %v, want %+v", allow, c)
		}
	}

	for key := range 2 * maxKeys {
		if !k.Allow(time.Time{}, key, time.Hour) || len(k.windows) > maxKeys {
			t.Fatalf("new key %d was suppressed, or %d keys exceed the limit", key, len(k.windows))
		}
	}
}
