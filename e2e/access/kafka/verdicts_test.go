package kafka

import (
	"bytes"
	"encoding/json"
	"net/netip"
	"os"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// set is some ACLs, and what is asked about them.
type set struct {
	Super     string     `json:"super"`
	Open      bool       `json:"open"` // allow.everyone.if.no.acl.found
	ACLs      []acl      `json:"acls"`
	Questions []question `json:"questions"`
	Filters   []filter   `json:"filters"`
}

type acl struct {
	Kind       int8   `json:"kind"`
	Pattern    int8   `json:"pattern"`
	Name       string `json:"name"`
	Principal  string `json:"principal"`
	Host       string `json:"host"`
	Operation  int8   `json:"operation"`
	Permission int8   `json:"permission"`
}

type filter struct {
	Kind       int8    `json:"kind"`
	Pattern    int8    `json:"pattern"`
	Name       *string `json:"name"`
	Principal  *string `json:"principal"`
	Host       *string `json:"host"`
	Operation  int8    `json:"operation"`
	Permission int8    `json:"permission"`
}

type question struct {
	Principal string `json:"principal"`
	Host      string `json:"host"`
	Operation int8   `json:"operation"`
	Kind      int8   `json:"kind"`
	Name      string `json:"name"`
	Any       bool   `json:"any"` // whether there may be a resource of the kind, Name or not
}

// verdict is what the authorizer says of a set: which of its ACLs can be created, which questions
// are answered by yes, and which ACLs each filter matches.
type verdict struct {
	Valid, Allowed []bool
	Matched        [][]bool
}

// judged is a set with what Kafka says of it.
type judged struct {
	Set     set     `json:"set"`
	Verdict verdict `json:"verdict"`
}

// recorded are sets with what Kafka 4.4 said of them, one a line.
const recorded = "testdata/verdicts.json"

// Troupe decides as Kafka did when it was asked last.
func TestDecisionsAreThoseRecorded(t *testing.T) {
	data, err := os.ReadFile(recorded)
	if err != nil {
		t.Fatal(err)
	}
	for at, line := range bytes.Split(bytes.TrimSpace(data), []byte("\n")) {
		var one judged
		if err := json.Unmarshal(line, &one); err != nil {
			t.Fatal(err)
		}
		one.differences(t, at)
	}
}

// differences tells what Troupe decides otherwise than Kafka, and counts it.
func (j judged) differences(t *testing.T, at int) (n int) {
	t.Helper()
	s, want, got := j.Set, j.Verdict, decide(t, j.Set)
	differ := func(format string, args ...any) {
		t.Helper()
		n++
		t.Errorf("set %d: "+format, append([]any{at}, args...)...)
	}
	for i := range s.ACLs {
		if got.Valid[i] != want.Valid[i] {
			differ("can %s be created? %v, and Kafka says %v", text(s.ACLs[i]), got.Valid[i], want.Valid[i])
		}
	}
	if n > 0 {
		return n
	}
	for i, allowed := range want.Allowed {
		if got.Allowed[i] != allowed {
			differ("%s is %v, and Kafka says %v, with %s", text(s.Questions[i]), got.Allowed[i], allowed, text(s.ACLs))
		}
	}
	for i := range s.Filters {
		if !slices.Equal(got.Matched[i], want.Matched[i]) {
			differ("%s matches %v of %s, in Kafka %v", text(s.Filters[i]), got.Matched[i], text(s.ACLs), want.Matched[i])
		}
	}
	return n
}

func text(v any) string {
	s, _ := json.Marshal(v)
	return string(s)
}

// decide is what Troupe says of a set.
func decide(t *testing.T, s set) (v verdict) {
	t.Helper()
	var valid []metadata.ACL
	for _, a := range s.ACLs {
		one := metadata.ACL{Kind: a.Kind, Pattern: a.Pattern, Name: a.Name, Principal: a.Principal, Host: a.Host, Operation: a.Operation, Permission: a.Permission}
		ok := authz.CheckACL(one) == nil
		v.Valid = append(v.Valid, ok)
		if ok {
			valid = append(valid, one)
		}
	}
	super, err := authz.ParseSuperUsers(s.Super)
	if err != nil {
		t.Fatal(err)
	}
	rules := authz.NewRules(authz.Settings{SuperUsers: super, AllowEveryone: s.Open}).WithACLs(kept(t, valid))
	for _, q := range s.Questions {
		who, err := authz.ParsePrincipal(q.Principal)
		if err != nil {
			t.Fatal(err)
		}
		c, o, k := authz.Client{Principal: who, Host: netip.MustParseAddr(q.Host)}, authz.Operation(q.Operation), authz.Kind(q.Kind)
		if q.Any {
			v.Allowed = append(v.Allowed, rules.AllowsAny(c, o, k))
		} else {
			v.Allowed = append(v.Allowed, rules.Allows(c, o, authz.Resource{Kind: k, Name: q.Name}))
		}
	}
	for _, f := range s.Filters {
		matched := make([]bool, len(valid))
		for i, a := range valid {
			matched[i] = authz.Filter(f).Matches(a)
		}
		v.Matched = append(v.Matched, matched)
	}
	return v
}

// kept returns ACLs as the metadata of a cluster have them.
func kept(t *testing.T, acls []metadata.ACL) *metadata.ACLs {
	t.Helper()
	m := metadata.NewMachine()
	for i, c := range []metadata.Command{
		{FormCluster: &metadata.FormCluster{ClusterID: "c", InitialNodes: map[metadata.NodeID]uint64{1: 1}, Levels: metadata.LatestLevels()}},
		{CreateACLs: &metadata.CreateACLs{ACLs: acls}},
	} {
		data, err := c.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if r, err := m.Apply(uint64(i+1), 1, data); err != nil || r.(metadata.Result).Err != nil {
			t.Fatal(r, err)
		}
	}
	return m.Image().ACLs
}
