package cli

import (
	"encoding/json"
	"fmt"
)

// testQuorum checks that the three metadata voters include one leader without lag.
func testQuorum(s shell) {
	s.awaitOutput(expect{line: "broker quorum", out: "NODE ROLE END LAG 1", err: "high watermark"})
	got := s.run("", "broker", "describe-quorum", "--format", "json")
	var rows []struct {
		Role     string
		End, Lag int64
	}
	if err := json.Unmarshal([]byte(got.out), &rows); err != nil {
		s.t.Fatalf("%v: %+v", err, got)
	}
	roles := map[string]int{}
	for _, r := range rows {
		if roles[r.Role]++; r.Role == "leader" && (r.End <= 0 || r.Lag != 0) {
			s.t.Errorf("got leader %+v, want a positive end offset and no lag", r)
		}
	}
	if fmt.Sprint(roles) != "map[leader:1 voter:2]" {
		s.t.Errorf("got quorum\n%s\nwant one leader and two voters", got.out)
	}
}
