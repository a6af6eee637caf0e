package sharepartition

import (
	"strconv"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// TimeHeader is the record header that sets the earliest delivery time for share groups, in decimal
// Unix milliseconds. Other consumers receive the record immediately.
const TimeHeader = "troupe.delivery.time.ms"

// maxDeliveryTimesPerScan limits the delayed records collected in one scan of a batch.
const maxDeliveryTimesPerScan = 4096

// scanDeliveryTimes passes the delivery times in b, starting at offset from, to the state machine.
// It returns the exclusive end offset of the scan.
func scanDeliveryTimes(now int64, delivery *sharedelivery.Partition, b batch.Batch, from int64) (upto int64) {
	upto = b.NextOffset()
	if !delivery.NeedsScan(from, upto-1) {
		return upto
	}

	var times []sharedelivery.DeliveryTime
	err := b.Headers(TimeHeader, func(offset int64, value []byte) bool {
		at := parseDeliveryTime(value)
		if at == 0 || offset < from {
			return true
		}
		if len(times) == maxDeliveryTimesPerScan {
			upto = offset
			return false
		}
		times = append(times, sharedelivery.DeliveryTime{Offset: offset, At: at})
		return true
	})
	if err != nil { // unreadable records are delivered without delay
		delivery.MarkUnreadable(from, upto-1)
		return upto
	}

	delivery.SetDeliveryTimes(now, from, upto, times)
	return upto
}

// parseDeliveryTime parses a TimeHeader value. It returns 0 if the value is malformed or negative.
func parseDeliveryTime(value []byte) int64 {
	ms, _ := strconv.ParseInt(string(value), 10, 64)
	return max(ms, 0)
}
