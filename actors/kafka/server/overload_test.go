package server

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOverloadDelaysOnlyProduceWithinBound(t *testing.T) {
	for _, test := range []struct {
		key            kmsg.Key
		overload, want time.Duration
	}{
		{kmsg.Produce, 0, 0},
		{kmsg.Produce, 3 * overloadPollInterval, 3 * overloadPollInterval},
		{kmsg.Produce, time.Hour, maxOverloadDelay},
		{kmsg.Heartbeat, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			overloaded := func() bool { return time.Since(start) < test.overload }
			c := &conn{server: &Server{options: Options{Overloaded: overloaded}}}
			for range 100 {
				c.delayIfOverloaded(test.key)
			}
			if got := time.Since(start); got != test.want {
				t.Errorf("overload of %v delayed 100 pipelined %s requests by %v, want %v",
					test.overload, test.key.Name(), got, test.want)
			}
		})
	}
}
