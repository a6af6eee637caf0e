package liveness

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

type nodeIDs = []metadata.NodeID

// diskSample returns a sample of node 2, whose peers are 1 and 3. Latencies are in milliseconds.
func diskSample(frames uint64, local, first, third time.Duration) sample {
	response := func(ms time.Duration, connected ...metadata.NodeID) probeResponse {
		return probeResponse{DiskLatency: ms * time.Millisecond, BulkReceived: frames, Connected: connected}
	}
	return sample{
		peers:     nodeIDs{1, 3},
		local:     response(local, 1, 3),
		responses: map[metadata.NodeID]probeResponse{1: response(first, 2, 3), 3: response(third, 1, 2)},
	}
}

// linkSample returns a sample in which node 2 reaches only the witness.
func linkSample(witness, metaLeader metadata.NodeID, witnessReaches ...metadata.NodeID) func(uint64) sample {
	return func(uint64) sample {
		return sample{
			peers:     nodeIDs{1, 3},
			local:     probeResponse{Connected: nodeIDs{witness}, MetaLeader: metaLeader},
			responses: map[metadata.NodeID]probeResponse{witness: {Connected: witnessReaches, MetaLeader: metaLeader}},
		}
	}
}

func TestDetectorClassifiesFaults(t *testing.T) {
	for name, c := range map[string]struct {
		sample func(check uint64) sample
		want   string
	}{
		"slow disk":               {func(i uint64) sample { return diskSample(i, 2000, 5, 5) }, causeDisk},
		"moderately slow disk":    {func(i uint64) sample { return diskSample(i, 900, 1, 1) }, ""},
		"all disks slow":          {func(i uint64) sample { return diskSample(i, 9000, 2000, 3000) }, ""},
		"no fast majority":        {func(i uint64) sample { return diskSample(i, 2000, 2000, 5) }, ""},
		"brief stalls":            {func(i uint64) sample { return diskSample(i, time.Duration(i%5*1000), 5, 5) }, ""},
		"blocked bulk":            {func(uint64) sample { return diskSample(7, 0, 0, 0) }, causeBulk},
		"slow bulk":               {func(i uint64) sample { return diskSample(i/3, 0, 0, 0) }, ""},
		"peer down":               {linkSample(3, 3, 2), ""},
		"link to lower ID":        {linkSample(3, 3, 1, 2), causeLink},
		"link to higher ID":       {linkSample(1, 1, 2, 3), ""},
		"link to metadata leader": {linkSample(1, 3, 2, 3), causeLink},
		"link of metadata leader": {linkSample(3, 2, 1, 2), ""},
	} {
		d, got := newDetector(2), ""
		for check := uint64(0); check < 30 && got == ""; check++ {
			got = d.observe(c.sample(check))
		}
		if got != c.want {
			t.Errorf("%s: got impairment %q, want %q", name, got, c.want)
		}
	}
}

func TestDetectorRequiresSustainedRecovery(t *testing.T) {
	d, frames := newDetector(2), uint64(0)
	for i, step := range []struct {
		checks int
		ms     time.Duration
		want   string
	}{
		{5, 2000, causeDisk}, {30, 500, causeDisk}, {9, 5, causeDisk}, {1, 500, causeDisk}, {9, 5, causeDisk},
		{1, 5, ""},
	} {
		var got string
		for range step.checks {
			frames++
			got = d.observe(diskSample(frames, step.ms, 5, 5))
		}
		if got != step.want {
			t.Errorf("step %d: got impairment %q, want %q", i, got, step.want)
		}
	}
}
