package group_test

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// A coordinator decides at once, and answers when what it wrote is committed. Whoever hosts it
// takes its writes to the log.
func Example() {
	core := group.New(group.Config{Offsets: offsets.Config{MaxMetadataBytes: 100}}, func() string { return "a random id" })
	core.OnLoaded(0)
	orders := func(string) (id [16]byte, partitions int) { return [16]byte{1}, 6 }

	r := kmsg.NewPtrOffsetCommitRequest()
	r.Group, r.Generation = "billing", -1
	r.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: 2, Offset: 42}}}}
	core.Commit(1000, r, orders, func(kmsg.Response) { fmt.Println("the client is answered") })

	writes := core.TakeWrites()
	fmt.Println(len(writes), "write for the log")
	core.Committed(1001, len(writes))
	fmt.Println("billing goes on at", core.Fetch("billing", "orders", [16]byte{1}, []int32{2})[0].Offset)

	// Output:
	// 1 write for the log
	// the client is answered
	// billing goes on at 42
}
