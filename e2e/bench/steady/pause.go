package steady

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	diskPause = 3 * time.Second

	// pauseInterval is the minimum period over which the p99 of a pause is computed. It outlasts
	// the pause, because a delayed record counts when it is acknowledged.
	pauseInterval = diskPause + 2*time.Second
)

// measurePauses pauses each volume once during a light load. It records the worst p99 of those
// pauses, and the longest acknowledgement and delivery.
func (r *runner) measurePauses() {
	const recordsPerSecond, maxWarmUpWindows = 1000, 8
	topic := r.createTopic("pause", partitions)
	producer := r.startOpenLoop("pause", topic, recordsPerSecond, 0, newTimedRecord)
	defer producer.stop()
	consumer := r.startConsumers("pause-consumer", r.newClient(kgo.ConsumeTopics(topic)))
	defer consumer.stop()

	r.awaitStart(consumer)
	r.warmUpLoad(producer, maxWarmUpWindows)
	r.WarmUpWindows[producer.name] = len(r.Series[producer.name])

	// Each pause is followed by another window, so that only one replica lags at a time.
	pauseWindows := int(math.Ceil(pauseInterval.Seconds() / r.Window.Seconds()))
	var worstP99 float64
	for i, v := range r.volumes {
		r.check(v.Pause(diskPause), "pause a volume")
		w := r.sample(r.Series, pauseWindows, producer, consumer)
		r.sample(r.Series, 1, producer, consumer)

		r.Logf("  pause of node %d: p99 %.0f ms, longest %.0f ms, probe %.0f ms", i+1, w.P99, w.Max, w.ProbeMax)
		worstP99 = max(worstP99, w.p99())
	}

	measured := len(r.measuredWindows(producer.name))
	acknowledged, delivered := r.Series.last(measured, producer), r.Series.last(measured, consumer)
	r.Values["pause.worst-p99"] = worstP99
	r.Values["pause.max"] = acknowledged.maxLatency()
	r.Values["pause.max-delivery"] = delivered.maxLatency()
	r.recordProbe(producer.name, acknowledged.ProbeMax)
	r.checkRate(producer.name, acknowledged, recordsPerSecond)
	r.checkRate(consumer.name, delivered, recordsPerSecond)
}
