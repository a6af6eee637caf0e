package sharepartition

import (
	"strconv"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// TimeHeader is the header by which a record says from when on share groups are to have it: the
// milliseconds since the epoch, as decimal digits. All other readers have it at once.
const TimeHeader = "troupe.delivery.time.ms"

// mostTimes is of how many records of a batch the times are taken at once.
const mostTimes = 4096

// times has a partition know when the records of a batch are to be handed out, from an offset on.
// It returns up to which one the partition does.
func times(now int64, core *sharedelivery.Partition, b batch.Batch, from int64) (upto int64) {
	if upto = b.NextOffset(); !core.NeedsScan(from, upto-1) {
		return upto
	}
	var all []sharedelivery.DeliveryTime
	err := b.Headers(TimeHeader, func(offset int64, value []byte) bool {
		at := timeOf(value)
		if at == 0 || offset < from {
			return true
		}
		if len(all) == mostTimes {
			upto = offset
			return false
		}
		all = append(all, sharedelivery.DeliveryTime{Offset: offset, At: at})
		return true
	})
	if err != nil { // what cannot be read waits for nothing
		core.MarkUnreadable(from, upto-1)
		return upto
	}
	core.SetDeliveryTimes(now, from, upto, all)
	return upto
}

// timeOf is when a record is to be handed out, 0 if the header does not say.
func timeOf(value []byte) int64 {
	ms, _ := strconv.ParseInt(string(value), 10, 64)
	return max(ms, 0)
}
