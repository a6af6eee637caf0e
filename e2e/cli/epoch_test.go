package cli

import (
	"encoding/json"
	"fmt"
)

// epochs: what one leader has written ends where the next one begins.
func epochs(s shell) {
	s.expects(expect{line: "topic create reigns -p 1 -r 1", out: "reigns created"})
	leadBy := func(broker string) {
		s.expects(expect{line: "topic move reigns --to " + broker})
		s.awaits(expect{line: "topic describe reigns --section partitions", out: " " + broker + " " + broker + " - 0"})
	}
	leadBy("1")
	s.expects(expect{line: "produce reigns a b", err: "2 records"})
	first := s.epoch("reigns", 2)
	leadBy("2")
	s.expects(expect{line: "produce reigns c", err: "1 record"})
	if second := s.epoch("reigns", 3); second == first {
		s.t.Errorf("two leaders have the epoch %s", first)
	}
	s.expects(
		expect{line: "topic epoch reigns --epoch " + first, out: "TOPIC PARTITION LEADER EPOCH END reigns 0 2 " + first + " 2"},
		expect{line: "topic offset-for-leader-epoch reigns -e 1000 --format json", out: `"epoch": null, "end": null`},
		expect{line: "topic epoch reigns nowhere", out: "reigns 0 2", err: "nowhere: UNKNOWN_TOPIC_OR_PARTITION", code: 1},
		expect{line: "topic epoch reigns -p 7", err: "reigns-7: there is no such partition", code: 1},
		expect{line: "topic epoch reigns -e -1", err: "--epoch is 0 or more", code: 2},
		expect{line: "topic rm reigns -y", out: "reigns deleted"},
	)
}

// epoch is the one that counts in a topic of one partition, whose log has to have this end.
func (s shell) epoch(topic string, end int) string {
	s.t.Helper()
	got := s.awaits(expect{line: "topic epoch " + topic + " --format json", out: fmt.Sprintf(`"end": %d }`, end)})
	var rows []struct{ Epoch json.Number }
	if err := json.Unmarshal([]byte(got.out), &rows); err != nil || len(rows) != 1 {
		s.t.Fatalf("%v: %+v", err, got)
	}
	return rows[0].Epoch.String()
}
