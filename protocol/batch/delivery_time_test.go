package batch

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
)

func deliveryHeaders(values ...string) (all []Header) {
	for _, value := range values {
		all = append(all, Header{DeliveryTimeHeader, []byte(value)})
	}
	return all
}

func TestEachDeliveryTimeReportsFirstValidHeader(t *testing.T) {
	long := Header{"long", make([]byte, 2*scanBytes)}
	records := []Record{
		{Value: []byte(DeliveryTimeHeader)},
		{Key: []byte(DeliveryTimeHeader), Headers: deliveryHeaders("soon", "-7", "1", "2")},
		{Value: make([]byte, 3*scanBytes), Headers: append([]Header{long}, deliveryHeaders("3")...)},
		{Headers: deliveryHeaders(strings.Repeat("1", maxHeaderValueBytes+1))},
		{Headers: deliveryHeaders("4")},
		{Headers: deliveryHeaders("5")},
	}
	for codec := range int8(5) {
		b, err := Build(records).Recompress(codec)
		if err != nil {
			t.Fatal(err)
		}
		b.SetBaseOffset(10)

		var got []string
		err = b.EachDeliveryTime(func(offset int64, at DeliveryTime) bool {
			got = append(got, fmt.Sprintf("%d %d", offset, at))
			return at != 4
		})
		if want := []string{"11 1", "12 3", "14 4"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q (%v)", codecNames[codec], got, want, err)
		}

		cut := slices.Clone(b[:len(b)-1])
		if err := cut.EachDeliveryTime(func(int64, DeliveryTime) bool { return true }); err == nil {
			t.Errorf("%s: truncated batch was accepted", codecNames[codec])
		}
	}
}

func TestVerifyLimitsTheHeaderThatDeliveryUses(t *testing.T) {
	b := Build([]Record{{Headers: deliveryHeaders("10", "1000")}, {Headers: deliveryHeaders("1000", "10")}})
	got, err := b.Verify(VerifyOptions{
		MaxTimestamp: math.MaxInt64, Delays: DelayLimit{Enabled: true, Now: 1, RetentionMS: 100},
	})
	if want := []InvalidRecord{{Index: 1, Reason: DelayExceedsRetention}}; err != nil || !slices.Equal(got.Invalid, want) {
		t.Errorf("got %v (%v), want %v", got.Invalid, err, want)
	}
}
