package apply

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/authz"
)

func TestACLRisks(t *testing.T) {
	const (
		both       = accessLoss + "," + lockout
		admin      = "{allow: [me], operations: [all], cluster: true},"
		localAdmin = "{allow: [me], operations: [all], cluster: true, hosts: [10.0.0.1]},"
		otherAdmin = "{allow: [bob], operations: [all], cluster: true},"
		denyAlter  = "{deny: ['*'], operations: [alter], cluster: true, hosts: [10.0.0.1]},"
		literal    = "{allow: [bob], operations: [read], topics: [ab]},"
		prefix     = "{allow: [bob], operations: [read], topics: [ab], prefixed: true},"
		wildcard   = "{allow: [bob], operations: [read], topics: ['*']},"
		listed     = "{allow: [bob], operations: [read], topics: [listed]},"
		deny       = "{deny: [bob], operations: [all], topics: [ab], cluster: true},"
	)
	closed, hidden := authorizerSettings{}, authorizerSettings{hidden: true}
	open := authorizerSettings{Settings: authz.Settings{AllowEveryone: true}}
	super := open
	super.SuperUsers = []authz.Principal{{Type: "User", Name: "me"}}
	load := func(acls string) *file {
		f, err := loadFile("-", strings.NewReader("{topics: [{name: listed}], acls: ["+acls+"]}"))
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	for name, test := range map[string]struct {
		settings               authorizerSettings
		caller, from, to, want string
	}{
		"grant":                       {closed, "me", "", literal, ""},
		"deny":                        {closed, "me", admin, admin + deny, accessLoss},
		"first ACL":                   {open, "me", "", literal, accessLoss},
		"first ACL, hidden settings":  {hidden, "me", "", literal, accessLoss},
		"covered by prefix":           {open, "me", prefix, prefix + literal, ""},
		"covered by wildcard":         {open, "me", wildcard, wildcard + prefix, ""},
		"prefix exceeds literal":      {open, "me", literal, literal + prefix, accessLoss},
		"wildcard exceeds prefix":     {super, "me", prefix, prefix + wildcard, accessLoss},
		"cluster closes":              {open, "me", "", otherAdmin, both},
		"cluster closes with grant":   {open, "me", "", otherAdmin + admin, accessLoss},
		"cluster closes, super user":  {super, "me", "", otherAdmin, accessLoss},
		"listed topic closes":         {open, "me", "", listed, both},
		"own grant deleted":           {closed, "me", admin, "", both},
		"own grant deleted, hidden":   {hidden, "me", admin, "", accessGain + "," + both},
		"last ACL deleted":            {open, "me", literal, "", accessGain + "," + accessLoss},
		"last ACL replaced by prefix": {open, "me", literal, prefix, accessLoss},
		"prefix narrowed":             {open, "me", prefix, literal, accessGain + "," + accessLoss},
		"deny deleted":                {closed, "me", admin + deny, admin, accessGain + "," + accessLoss},
		"own grant limited to a host": {closed, "me", admin, localAdmin, both},
		"denied from a host":          {closed, "me", admin, admin + denyAlter, both},
		"other grant deleted":         {closed, "me", localAdmin + otherAdmin, localAdmin, accessLoss},
		"unknown caller":              {closed, "", admin + otherAdmin, admin, both},
		"unknown caller, topic":       {closed, "", admin + listed, admin, accessLoss},
	} {
		from, to := load(test.from).acls, load(test.to)
		d := aclDiff{from, subtract(to.acls, from), subtract(from, to.acls), test.settings, test.caller}
		creations, deletions := d.changes(to)
		p := plan{steps: []step{{changes: creations}, {changes: deletions}}}
		if got := p.risksExcept(nil); got != test.want {
			t.Errorf("%s: got risks %q, want %q", name, got, test.want)
		}
	}
}
