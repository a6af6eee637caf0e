package evidence

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
)

func TestPartitionEvidenceSeparatesReadReplicas(t *testing.T) {
	for _, test := range []struct {
		tag  []byte
		isr  []int32
		want string // voters, out-of-sync voters, in-sync count
	}{
		{nil, []int32{1, 2}, "[1 2 3 4] [3 4] 2"},
		{[]byte{1}, []int32{1, 2}, "[1 2 3] [3] 2"},
		{[]byte{1}, []int32{1, 2, 3, 4}, "[1 2 3] [] 3"},
		{[]byte{9}, nil, "[] [] 0"},
	} {
		p := kmsg.MetadataResponseTopicPartition{Replicas: []int32{1, 2, 3, 4}, ISR: test.isr}
		if test.tag != nil {
			p.UnknownTags.Set(clusterinfo.DiagnosisTag, test.tag)
		}
		e := partitionEvidence("orders", p)
		if got := fmt.Sprint(e.Voters, e.OutOfSync, e.InSync); got != test.want {
			t.Errorf("tag %v, ISR %v: got %s, want %s", test.tag, test.isr, got, test.want)
		}
	}
}

func TestDescribeLowDiskPrefersReportedReserve(t *testing.T) {
	for _, test := range []struct {
		tag  []byte
		free int64
		want bool
	}{{nil, 50, false}, {nil, 10, true}, {[]byte{0}, 10, false}, {[]byte{1}, 50, true}} {
		d := kmsg.DescribeLogDirsResponseDir{TotalBytes: 100, UsableBytes: test.free}
		if test.tag != nil {
			d.UnknownTags.Set(clusterinfo.DiagnosisTag, test.tag)
		}
		if got := describeLowDisk(d); (got != "") != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
