package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func checkFindings(t *testing.T, findings []Finding, want ...Code) {
	t.Helper()
	var got []Code
	for _, f := range findings {
		got = append(got, f.Code)
		if len(f.Evidence) == 0 || f.Fault && len(f.Remedies) == 0 || strings.Contains(fmt.Sprint(f), "%!") {
			t.Errorf("incomplete finding: %+v", f)
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got %+v, want %v", findings, want)
	}
}

func TestDiagnoseCluster(t *testing.T) {
	up, unknown := Node{Connected: true}, Node{Downtime: 80 * time.Second}
	dead, running, stopped := Node{ProbeError: "refused", Refused: true}, Node{Responds: true}, Node{Stopped: true}
	three := []int32{1, 2, 3}
	degraded := func(minISR int) []Partition {
		return []Partition{{Leader: 1, Voters: three, OutOfSync: []int32{3}, InSync: 2, MinISR: minISR}}
	}
	for name, tc := range map[string]struct {
		nodes         []Node
		partitions    []Partition
		want          []Code
		text, notText string
	}{
		"healthy": {nodes: []Node{up, up, up}},
		"minimum ISR above the replication factor": {
			nodes: []Node{up}, partitions: []Partition{{Leader: 1, Voters: []int32{1}, InSync: 1, MinISR: 2}},
		},
		"node down": {
			nodes: []Node{up, up, unknown}, partitions: degraded(2), want: []Code{NodeDown}, text: "1m20s",
		},
		"node stopped":  {nodes: []Node{up, up, stopped}, want: []Code{NodeDown}, text: "was shut down"},
		"node isolated": {nodes: []Node{up, up, running}, want: []Code{NodeIsolated}, notText: "replace"},
		"below minimum ISR": {
			nodes: []Node{up, up, dead}, partitions: degraded(3), want: []Code{NodeDown, BelowMinISR},
		},
		"empty ISR": {
			nodes: []Node{up}, partitions: []Partition{{Leader: 1, Voters: []int32{1}, MinISR: 1}},
			want: []Code{BelowMinISR}, notText: "min.insync.replicas=0",
		},
		"lagging replica": {nodes: []Node{up, up, up}, partitions: degraded(1), want: []Code{ReplicaLagging}},
		"only replica down": {
			nodes: []Node{up, up, dead}, partitions: []Partition{{Leader: -1, Voters: []int32{3}}},
			want: []Code{NodeDown, PartitionOffline},
		},
		"only replica on an empty disk": { // The recovery rejects a running node.
			nodes: []Node{up, up, {EmptyDisk: true}}, partitions: []Partition{{Leader: -1, Voters: []int32{3}}},
			want: []Code{NodeDown, PartitionOffline}, text: "cluster replace 3", notText: "cluster recover",
		},
		"node that exits": {nodes: []Node{up, up, dead}, want: []Code{NodeDown}, text: "check its log if it exits"},
		"disk low": {
			nodes: []Node{up, {Connected: true, DiskLow: "x"}}, want: []Code{DiskLow},
			text: "permanently deletes", notText: "troupe topic alter",
		},
		"election": {
			nodes: []Node{up, up, up}, partitions: []Partition{{Leader: -1, Voters: three}}, want: []Code{NoLeader},
		},
		"quorum lost": {nodes: []Node{up, dead, dead}, want: []Code{QuorumLost}, text: `--lost "2,3"`},
		"peers not probed": {
			nodes: []Node{up, unknown, unknown}, want: []Code{QuorumUnreachable}, notText: "recover",
		},
		"no quorum is possible": {nodes: []Node{up, stopped, unknown}, want: []Code{QuorumLost}},
		"client on the minority side": {
			nodes: []Node{up, {ProbeError: "timeout"}, {ProbeError: "timeout"}},
			want:  []Code{QuorumUnreachable}, notText: "recover",
		},
		"machines destroyed": {
			nodes: []Node{up, {ProbeError: "timeout"}, {ProbeError: "timeout"}},
			want:  []Code{QuorumUnreachable}, text: "only if nodes 2, 3 permanently lost their disks",
		},
		"all links down": {nodes: []Node{up, running, running}, want: []Code{QuorumLost}, notText: "recover"},
		"one link down": {
			nodes: []Node{up, {Connected: true, Disconnected: []int32{3}}, {Connected: true, Disconnected: []int32{2}}},
			want:  []Code{PeerLinkDown},
		},
		"wrong address": {nodes: []Node{up, {Connected: true, ProbeError: "x"}}, want: []Code{ListenerUnreachable}},
		"disk low and node down": {
			nodes: []Node{up, {Connected: true, DiskLow: "x"}, dead}, want: []Code{DiskLow, NodeDown},
		},
	} {
		t.Run(name, func(t *testing.T) {
			for i := range tc.nodes {
				tc.nodes[i].ID = int32(i + 1)
			}
			findings := Cluster{Observer: 1, Nodes: tc.nodes, Partitions: tc.partitions}.Diagnose()
			checkFindings(t, findings, tc.want...)
			text := fmt.Sprint(findings)
			if !strings.Contains(text, tc.text) || tc.notText != "" && strings.Contains(text, tc.notText) {
				t.Errorf("got %s, want %q without %q", text, tc.text, tc.notText)
			}
		})
	}
}

func TestDiagnoseTransaction(t *testing.T) {
	for _, tc := range []struct {
		txn    *Transaction
		fault  bool
		remedy string
	}{
		{nil, false, "txn producers"},
		{&Transaction{ID: "a", Age: time.Second}, false, "txn abort a"},
		{&Transaction{ID: "a; rm 'x", Age: time.Minute}, true, `txn abort 'a; rm '\''x'`},
		{&Transaction{Unlisted: true}, true, "txn hanging"},
	} {
		f := DiagnoseTransaction(PartitionOffsets{Transaction: tc.txn})
		if f.Fault != tc.fault || !strings.Contains(fmt.Sprint(f.Remedies), tc.remedy) {
			t.Errorf("%+v: got %+v, want fault %t and remedy %q", tc.txn, f, tc.fault, tc.remedy)
		}
	}
}
