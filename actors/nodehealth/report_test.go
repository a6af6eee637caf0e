package nodehealth

import (
	"reflect"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/goldentest"
)

func TestReportEncoding(t *testing.T) {
	const golden = "\x01\x05\x05\xac\x02\x04\x03\x01\x01\x07\x09\x02\x01\x02"
	want := &Report{
		fault: faultLink, stopping: true, probingDisk: true, diskLatency: 300,
		rank:  rank{reached: 4, reliable: 3, yielding: true},
		links: []link{{node: 7, bulkReceived: 9, rank: rank{reached: 2, reliable: 1, metaLeader: true}}},
	}
	if got := want.Encode(); string(got) != golden {
		t.Errorf("encoded as %x, want %x. %s", got, golden, goldentest.Advice)
	}
	if got, err := DecodeReport([]byte(golden + "later fields")); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("decoded as %+v (%v), want %+v", got, err, want)
	}
	invalid := []string{"\x02" + golden[1:], golden[:8] + "\xff\xff\xff\xff\xff\x7f"}
	for n := range len(golden) {
		invalid = append(invalid, golden[:n])
	}
	for _, b := range invalid {
		if _, err := DecodeReport([]byte(b)); err == nil {
			t.Errorf("accepted %x", b)
		}
	}
}
