package security

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseQuotas(t *testing.T) {
	const both = `"user"="alice""client-id" a=1.5;`
	for text, want := range map[string]string{
		`[{"entity": "user=alice,client-id=<default>", "quotas": ["a=1.5"]}]`:                                                                              both,
		`[{entity: "client-id=<default>,user=alice", quotas: [a=1.5]}]`:                                                                                    both,
		`[{"entity": "user=CN=a,OU=b\/c", "quotas": ["b=2", "a=1"]}]`:                                                                                      `"user"="CN=a,OU=b/c" a=1;"user"="CN=a,OU=b/c" b=2;`,
		`{"quotas":[{"entity":[{"name":"\u003cdefault\u003e","type":"client-id"},{"name":"alice","type":"user"}],"values":[{"key":"a","values":"1.5"}]}]}`: both,
		`{"quotas":[{"entity":[{"name":"a,ip=b","type":"user"}],"values":[{"key":"a","value":7}]}]}`:                                                       `"user"="a,ip=b" a=7;`,
		"quotas:\n- entity:\n  - name: 12\n    type: client-id\n  values:\n  - key: a\n    value: 7\n":                                                     `"client-id"="12" a=7;`,
		`[]`: "",
		`{}`: "", // rpk's output for a cluster without quotas
	} {
		all, err := parseQuotas([]byte(text))
		got := ""
		for _, c := range DiffQuotas(nil, all, false) {
			got += fmt.Sprintf("%s %s=%v;", entityKey(c.components), c.Quota, *c.New)
		}
		if err != nil || got != want {
			t.Errorf("%s\ngot %s (%v), want %s", text, got, err, want)
		}
	}
}

func TestParseQuotasRejectsInvalidInput(t *testing.T) {
	for text, want := range map[string]string{
		"":                                       "no list of quotas",
		"null":                                   "no list of quotas",
		"ENTITY QUOTAS":                          "no list of quotas",
		`[{"entity": "user=a"`:                   "line 1",
		`{"quota": []}`:                          "unknown field",
		"quota: []":                              "not found",
		"[]\n---\n[]":                            "unexpected content",
		"[{quotas: [a=1]}]":                      "entry 1: entity must",
		"[{entity: alice, quotas: [a=1]}]":       "entry 1: entity must",
		"[{entity: user=a, quotas: [a]}]":        "must be a number",
		"[{entity: user=a, quotas: [a=NaN]}]":    "must be a number",
		"[{entity: user=a, quotas: [a=1, a=2]}]": "duplicate",

		`[{entity: "ip=::ffff:10.0.0.1", quotas: [a=1]}, {entity: ip=10.0.0.1, quotas: [a=2]}]`: "duplicate",
	} {
		if _, err := parseQuotas([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// The cluster may format an IP address differently from the file.
func TestDiffQuotasNormalizesIPAddresses(t *testing.T) {
	now, err := parseQuotas([]byte(`[{entity: "ip=2001:db8::1", quotas: [a=1]}]`))
	wanted, wantedErr := parseQuotas([]byte(`[{entity: "ip=2001:DB8:0:0:0:0:0:1", quotas: [a=1]}]`))
	if changes := DiffQuotas(now, wanted, true); err != nil || wantedErr != nil || len(changes) > 0 {
		t.Errorf("%+v, %v, %v", changes, err, wantedErr)
	}
}
