package evidence

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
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

func listen(t *testing.T) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener
}

// serveDescribeCluster responds to each request on conn with a DescribeCluster response.
func serveDescribeCluster(conn net.Conn, clusterID string) {
	defer conn.Close()
	for {
		var header struct {
			Size          uint32
			Key, Version  int16
			CorrelationID uint32
		}
		if err := binary.Read(conn, binary.BigEndian, &header); err != nil {
			return
		}
		if _, err := io.CopyN(io.Discard, conn, int64(header.Size)-8); err != nil {
			return
		}

		frame := append(binary.BigEndian.AppendUint32(nil, header.CorrelationID), 0) // no tags
		frame = (&kmsg.DescribeClusterResponse{ClusterID: clusterID}).AppendTo(frame)
		if _, err := conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...)); err != nil {
			return
		}
	}
}

// A node that waits to join accepts connections, but does not respond.
func TestDescribeClusterDoesNotWaitForSilentBroker(t *testing.T) {
	silent, serving := listen(t), listen(t)
	go func() {
		for conn, err := serving.Accept(); err == nil; conn, err = serving.Accept() {
			go serveDescribeCluster(conn, "c")
		}
	}()

	var onlyDescribeCluster kversion.Versions
	onlyDescribeCluster.SetMaxKeyVersion(kmsg.DescribeCluster.Int16(), 0)
	client, err := kgo.NewClient(kgo.SeedBrokers(silent.Addr().String(), serving.Addr().String()),
		kgo.MaxVersions(&onlyDescribeCluster), kgo.RequestTimeoutOverhead(10*time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	// The client selects a different seed for each request.
	for range 2 {
		described, err := describeClusterFromAny(polltest.Context(t), client)
		if err != nil {
			t.Fatalf("got error %v, want the response of the second broker", err)
		}
		if described.ClusterID != "c" {
			t.Errorf("got cluster ID %q, want %q", described.ClusterID, "c")
		}
	}
}
