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

// aclScenario is a set of ACLs with the queries and filters to evaluate against it.
type aclScenario struct {
	Super         string       `json:"super"`
	AllowEveryone bool         `json:"open"` // allow.everyone.if.no.acl.found
	ACLs          []acl        `json:"acls"`
	Queries       []authzQuery `json:"questions"`
	Filters       []filter     `json:"filters"`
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

type authzQuery struct {
	Principal string `json:"principal"`
	Host      string `json:"host"`
	Operation int8   `json:"operation"`
	Kind      int8   `json:"kind"`
	Name      string `json:"name"`
	Any       bool   `json:"any"` // authorize by resource type, ignoring Name
}

// verdict holds an authorizer's results: the validity of each ACL, the decision for each query and
// the ACLs that each filter matches.
type verdict struct {
	Valid, Allowed []bool
	Matched        [][]bool
}

// recordedCase is a scenario with Kafka's results.
type recordedCase struct {
	Set     aclScenario `json:"set"`
	Verdict verdict     `json:"verdict"`
}

// recordedCasesFile contains results from Kafka 4.4, one case per line.
const recordedCasesFile = "testdata/verdicts.json"

// Troupe's decisions match the recorded Kafka results.
func TestAuthorizerMatchesRecordedResults(t *testing.T) {
	data, err := os.ReadFile(recordedCasesFile)
	if err != nil {
		t.Fatal(err)
	}
	for index, line := range bytes.Split(bytes.TrimSpace(data), []byte("\n")) {
		var one recordedCase
		if err := json.Unmarshal(line, &one); err != nil {
			t.Fatal(err)
		}
		one.reportDifferences(t, index)
	}
}

// reportDifferences reports and counts the results in which Troupe differs from Kafka.
func (c recordedCase) reportDifferences(t *testing.T, index int) (n int) {
	t.Helper()
	s, want, got := c.Set, c.Verdict, evaluateWithTroupe(t, c.Set)
	differ := func(format string, args ...any) {
		t.Helper()
		n++
		t.Errorf("set %d: "+format, append([]any{index}, args...)...)
	}
	for i := range s.ACLs {
		if got.Valid[i] != want.Valid[i] {
			differ("validity of ACL %s: got %v, want %v", toJSON(s.ACLs[i]), got.Valid[i], want.Valid[i])
		}
	}
	if n > 0 {
		return n
	}
	for i, allowed := range want.Allowed {
		if got.Allowed[i] != allowed {
			differ("query %s: got %v, want %v, with ACLs %s",
				toJSON(s.Queries[i]), got.Allowed[i], allowed, toJSON(s.ACLs))
		}
	}
	for i := range s.Filters {
		if !slices.Equal(got.Matched[i], want.Matched[i]) {
			differ("%s matches %v of %s, in Kafka %v",
				toJSON(s.Filters[i]), got.Matched[i], toJSON(s.ACLs), want.Matched[i])
		}
	}
	return n
}

func toJSON(v any) string {
	s, _ := json.Marshal(v)
	return string(s)
}

// evaluateWithTroupe returns Troupe's results for a scenario.
func evaluateWithTroupe(t *testing.T, s aclScenario) (v verdict) {
	t.Helper()
	var valid []metadata.ACL
	for _, a := range s.ACLs {
		one := metadata.ACL{
			Kind:       a.Kind,
			Pattern:    a.Pattern,
			Name:       a.Name,
			Principal:  a.Principal,
			Host:       a.Host,
			Operation:  a.Operation,
			Permission: a.Permission,
		}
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
	rules := authz.NewRules(authz.Settings{SuperUsers: super, AllowEveryone: s.AllowEveryone}).WithACLs(applyACLs(t,
		valid))
	for _, q := range s.Queries {
		principal, err := authz.ParsePrincipal(q.Principal)
		if err != nil {
			t.Fatal(err)
		}
		c, o, k := authz.Client{Principal: principal, Host: netip.MustParseAddr(q.Host)}, authz.Operation(q.Operation),
			authz.Kind(q.Kind)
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

// applyACLs applies acls to a new metadata state machine and returns the stored ACLs.
func applyACLs(t *testing.T, acls []metadata.ACL) *metadata.ACLs {
	t.Helper()
	m := metadata.NewMachine()
	for i, c := range []metadata.Command{
		{
			FormCluster: &metadata.FormCluster{
				ClusterID:    "c",
				InitialNodes: map[metadata.NodeID]uint64{1: 1},
				Levels:       metadata.LatestLevels(),
			},
		},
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
