package batch_test

import (
	"fmt"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// A producer builds a batch, the leader assigns its base offset, and a consumer decodes it.
func Example() {
	b := batch.Build([]batch.Record{
		{Key: []byte("42"), Value: []byte("two teas")}, {Key: []byte("43"), Value: []byte("a coffee")},
	})
	b.SetBaseOffset(1000)

	first, _, ok := batch.Next(b)
	if !ok {
		fmt.Println("incomplete batch")
		return
	}
	records, err := first.Records()
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, r := range records {
		fmt.Printf("%d %s: %s\n", r.Offset, r.Key, r.Value)
	}
	fmt.Println("the next batch begins at", first.NextOffset())

	// Output:
	// 1000 42: two teas
	// 1001 43: a coffee
	// the next batch begins at 1002
}
