package cli

import (
	"encoding/json"
	"fmt"
)

// quorum: of three nodes that keep the metadata one leads, and has all that is committed.
func quorum(s shell) {
	s.awaits(expect{line: "broker quorum", out: "NODE ROLE END BEHIND 1", err: "committed up to"})
	got := s.types("", "broker", "describe-quorum", "--format", "json")
	var rows []struct {
		Role        string
		End, Behind int64
	}
	if err := json.Unmarshal([]byte(got.out), &rows); err != nil {
		s.t.Fatalf("%v: %+v", err, got)
	}
	roles := map[string]int{}
	for _, r := range rows {
		if roles[r.Role]++; r.Role == "leader" && (r.End <= 0 || r.Behind != 0) {
			s.t.Errorf("the leader is %+v", r)
		}
	}
	if fmt.Sprint(roles) != "map[leader:1 voter:2]" {
		s.t.Errorf("the quorum is\n%s", got.out)
	}
}
