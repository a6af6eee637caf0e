package sharepartition

import (
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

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
	err := b.EachDeliveryTime(func(offset int64, at batch.DeliveryTime) bool {
		if offset < from {
			return true
		}
		if len(times) == maxDeliveryTimesPerScan {
			upto = offset
			return false
		}
		times = append(times, sharedelivery.DeliveryTime{Offset: offset, At: int64(at)})
		return true
	})
	if err != nil { // unreadable records are delivered without delay
		delivery.MarkUnreadable(from, upto-1)
		return upto
	}

	delivery.SetDeliveryTimes(now, from, upto, times)
	return upto
}
