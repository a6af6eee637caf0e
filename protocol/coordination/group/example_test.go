package group_test

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// A coordinator applies a request immediately but responds only after the host has appended and
// committed its writes.
func Example() {
	coordinator := group.New(group.Config{Offsets: offsets.Config{MaxMetadataBytes: 100}},
		func() string { return "a random id" })
	coordinator.OnLoaded(0)
	orders := func(string) (id [16]byte, partitions int) { return [16]byte{1}, 6 }

	r := kmsg.NewPtrOffsetCommitRequest()
	r.Group, r.Generation = "billing", -1
	r.Topics = []kmsg.OffsetCommitRequestTopic{
		{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: 2, Offset: 42}}},
	}
	coordinator.Commit(1000, r, orders, func(kmsg.Response) { fmt.Println("response sent") })

	writes := coordinator.TakeWrites()
	fmt.Println(len(writes), "pending write")
	coordinator.Committed(1001, len(writes))
	fmt.Println("committed offset:", coordinator.Fetch("billing", "orders", [16]byte{1}, []int32{2})[0].Offset)

	// Output:
	// 1 pending write
	// response sent
	// committed offset: 42
}
