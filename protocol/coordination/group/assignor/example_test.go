package assignor_test

import (
	"fmt"

	"github.com/troupe-mq/troupe/protocol/coordination/group/assignor"
)

// Both members subscribe to a four-partition topic, and the second also subscribes to a
// two-partition topic. The uniform assignor gives each member three partitions.
func Example() {
	group := assignor.Group{
		Topics:  []int32{4, 2},
		Members: []assignor.Member{{Topics: []int{0}}, {Topics: []int{0, 1}}},
	}
	for i, partitions := range assignor.ByName["uniform"](group) {
		fmt.Println("member", i, "reads", partitions)
	}

	// Output:
	// member 0 reads [{0 0} {0 1} {0 2}]
	// member 1 reads [{0 3} {1 0} {1 1}]
}
