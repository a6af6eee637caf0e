package traffic

import (
	"testing"
	"time"
)

// reportOf merges the reports of a topic t.
func reportOf(partitions int, missing []int32, nodes ...NodeTopic) Report {
	var reports []NodeReport
	for _, n := range nodes {
		n.Topic = "t"
		reports = append(reports, NodeReport{Topics: []NodeTopic{n}})
	}

	request := Request{Query: Query{Usage: true}, Topics: []string{"t"}}
	return request.Merge(reports, missing, func(string) int { return partitions })
}

func TestMergeCountsOneReplicaPerPartition(t *testing.T) {
	nodes := []NodeTopic{
		{Replicas: []ReplicaSize{{Partition: 0, Bytes: 10}, {Partition: 1, Bytes: 5}}},
		{Replicas: []ReplicaSize{{Partition: 1, Bytes: 7}}},
	}

	for partitions, want := range map[int]int64{1: 10, 2: 17, 3: Unknown} {
		if got := reportOf(partitions, nil, nodes...).Usage("t"); got.Bytes != want {
			t.Errorf("%d partitions: got %+v, want %d bytes", partitions, got, want)
		}
	}
}

func TestLastWriteIsUnknownAfterUnseenGrowth(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	for name, c := range map[string]struct {
		nodes       []NodeTopic
		want        time.Time
		isUnwritten bool
	}{
		"never":           {[]NodeTopic{{Unwritten: []int32{0}}, {Unwritten: []int32{1}}}, time.Time{}, true},
		"leaderless":      {[]NodeTopic{{Unwritten: []int32{0}}, {Unwritten: []int32{0}}}, time.Time{}, false},
		"previous leader": {[]NodeTopic{{LastWrite: at(1000)}, {LastGrowth: at(1001)}}, at(1000), false},
		"no write known":  {[]NodeTopic{{LastGrowth: at(1000)}}, time.Time{}, false},
		"lost in a crash": {[]NodeTopic{{LastWrite: at(1000), LastGrowth: at(9000)}}, time.Time{}, false},
	} {
		got := reportOf(2, nil, c.nodes...).Usage("t")
		if !got.LastWrite.Equal(c.want) || got.IsUnwritten != c.isUnwritten {
			t.Errorf("%s: got %+v, want a write at %v, or none: %v", name, got, c.want, c.isUnwritten)
		}
	}

	unknown, old := TopicUsage{LastGrowth: at(9000)}, TopicUsage{LastWrite: at(1000)}
	if CompareTopics("last-write", old, unknown) >= 0 {
		t.Error("a topic that has grown recently ranks as abandoned")
	}
}

func TestUnknownClientsDiffersFromNoClients(t *testing.T) {
	now := time.Unix(1e9, 0)
	recently, longAgo := now.Add(-time.Minute), now.Add(-time.Hour)
	unused := NodeTopic{Unwritten: []int32{0}}
	active := NodeTopic{LastWrite: recently, LastRead: recently}
	listed := []Entry{{LastWrite: recently, LastRead: recently}}

	for name, c := range map[string]struct {
		topic            NodeTopic
		entries          []Entry
		restarted        time.Time
		missing          []int32
		writers, readers bool
	}{
		"unused":            {topic: unused},
		"abandoned":         {topic: NodeTopic{LastWrite: longAgo, LastRead: longAgo}, restarted: longAgo},
		"active":            {topic: active, entries: listed, restarted: longAgo},
		"restart":           {topic: active, entries: listed, restarted: recently, writers: true, readers: true},
		"restart, unused":   {topic: unused, restarted: recently, readers: true},
		"crash after write": {topic: NodeTopic{LastGrowth: recently}, restarted: recently, writers: true, readers: true},
		"node removed":      {topic: active, writers: true, readers: true},
		"leader down":       {missing: []int32{3}, writers: true, readers: true},
	} {
		report := reportOf(1, c.missing, c.topic)
		report.Restarted = c.restarted
		if writers, readers := report.UnknownClients("t", c.entries, now); writers != c.writers || readers != c.readers {
			t.Errorf("%s: got unknown writers %v and readers %v, want %v and %v",
				name, writers, readers, c.writers, c.readers)
		}
	}

	if writers, readers := (Report{}).UnknownClients("t", nil, now); !writers || !readers {
		t.Errorf("without a report: got unknown writers %v and readers %v, want both", writers, readers)
	}
}

func TestWriteRateAddsWritersOfTopic(t *testing.T) {
	writer := Entry{Rate: Counts[float64]{RecordsIn: 20}, LastWrite: time.Unix(1e9, 0)}
	newWriter, reader := writer, Entry{LastRead: writer.LastWrite}
	newWriter.Measuring = true
	led := NodeTopic{Rates: map[int32]float64{0: 7}}

	for name, c := range map[string]struct {
		report  Report
		entries []Entry
		want    float64
	}{
		"writers":       {reportOf(1, nil, led), []Entry{writer, reader, writer}, 40},
		"new writer":    {reportOf(1, nil, led), []Entry{newWriter, reader}, Unknown},
		"mirror":        {reportOf(1, nil, led), []Entry{reader}, 7},
		"follower down": {reportOf(1, []int32{3}, led), []Entry{writer}, 20},
		"leader down":   {reportOf(1, []int32{3}), []Entry{writer}, Unknown},
		"no report":     {Report{}, nil, Unknown},
	} {
		if got := c.report.WriteRate("t", 1, c.entries); got != c.want {
			t.Errorf("%s: got %g, want %g", name, got, c.want)
		}
	}
}
