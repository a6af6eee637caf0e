package cli

import (
	"encoding/json"
	"fmt"
)

// testTopicEpochs checks that a leader epoch ends at the first offset of the next epoch.
func testTopicEpochs(s shell) {
	s.checkCommands(expect{line: "topic create reigns -p 1 -r 1", out: "reigns created"})
	moveLeader := func(broker string) {
		s.checkCommands(expect{line: "topic move reigns --yes --to " + broker})
		s.awaitOutput(expect{
			line: "topic describe reigns --section partitions",
			out:  " " + broker + " " + broker + " - 0",
		})
	}
	moveLeader("1")
	s.checkCommands(expect{line: "produce reigns a b", err: "2 records"})
	first := s.awaitCurrentEpoch("reigns", 2)
	moveLeader("2")
	s.checkCommands(expect{line: "produce reigns c", err: "1 record"})
	if second := s.awaitCurrentEpoch("reigns", 3); second == first {
		s.t.Errorf("leader epoch is still %s after a leader change", first)
	}
	s.checkCommands(
		expect{
			line: "topic epoch reigns --epoch " + first,
			out:  "TOPIC PARTITION LEADER EPOCH END reigns 0 2 " + first + " 2",
		},
		expect{line: "topic offset-for-leader-epoch reigns -e 1000 --format json", out: `"epoch": null, "end": null`},
		expect{
			line: "topic epoch reigns nowhere",
			out:  "reigns 0 2",
			err:  "nowhere: UNKNOWN_TOPIC_OR_PARTITION",
			code: 1,
		},
		expect{line: "topic epoch reigns -p 7", err: "reigns-7: partition not found", code: 1},
		expect{line: "topic epoch reigns -e -1", err: "--epoch must be non-negative", code: 2},
		expect{line: "topic rm reigns -y", out: "reigns deleted"},
	)
}

// awaitCurrentEpoch waits until a single-partition topic has the given end offset and returns its
// leader epoch.
func (s shell) awaitCurrentEpoch(topic string, end int) string {
	s.t.Helper()
	got := s.awaitOutput(expect{line: "topic epoch " + topic + " --format json", out: fmt.Sprintf(`"end": %d }`, end)})
	var rows []struct{ Epoch json.Number }
	if err := json.Unmarshal([]byte(got.out), &rows); err != nil || len(rows) != 1 {
		s.t.Fatalf("%v: %+v", err, got)
	}
	return rows[0].Epoch.String()
}
