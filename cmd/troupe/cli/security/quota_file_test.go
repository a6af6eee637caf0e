package security

import (
	"fmt"
	"strings"
	"testing"
)

func TestFilesOfQuotas(t *testing.T) {
	const both = `"user"="alice""client-id" a=1.5;`
	for text, want := range map[string]string{
		`[{"entity": "user=alice,client-id=<default>", "quotas": ["a=1.5"]}]`:                                                                              both,
		`[{entity: "client-id=<default>,user=alice", quotas: [a=1.5]}]`:                                                                                    both,
		`[{"entity": "user=CN=a,OU=b\/c", "quotas": ["b=2", "a=1"]}]`:                                                                                      `"user"="CN=a,OU=b/c" a=1;"user"="CN=a,OU=b/c" b=2;`,
		`{"quotas":[{"entity":[{"name":"\u003cdefault\u003e","type":"client-id"},{"name":"alice","type":"user"}],"values":[{"key":"a","values":"1.5"}]}]}`: both,
		`{"quotas":[{"entity":[{"name":"a,ip=b","type":"user"}],"values":[{"key":"a","value":7}]}]}`:                                                       `"user"="a,ip=b" a=7;`,
		"quotas:\n- entity:\n  - name: 12\n    type: client-id\n  values:\n  - key: a\n    value: 7\n":                                                     `"client-id"="12" a=7;`,
		`[]`: "",
		`{}`: "", // rpk's, of a cluster without quotas
	} {
		all, err := parseQuotas([]byte(text))
		got := ""
		for _, c := range difference(nil, all, false) {
			got += fmt.Sprintf("%s %s=%v;", entityKey(c.of), c.Quota, *c.New)
		}
		if err != nil || got != want {
			t.Errorf("%s\nis %s (%v), want %s", text, got, err, want)
		}
	}
}

func TestWrongFilesOfQuotas(t *testing.T) {
	for text, want := range map[string]string{
		"":                                       "no list of quotas",
		"null":                                   "no list of quotas",
		"ENTITY QUOTAS":                          "no list of quotas",
		`[{"entity": "user=a"`:                   "line 1",
		`{"quota": []}`:                          "unknown field",
		"quota: []":                              "not found",
		"[]\n---\n[]":                            "something follows",
		"[{quotas: [a=1]}]":                      "entry 1: its entity",
		"[{entity: alice, quotas: [a=1]}]":       "entry 1: its entity",
		"[{entity: user=a, quotas: [a]}]":        "is a number",
		"[{entity: user=a, quotas: [a=NaN]}]":    "is a number",
		"[{entity: user=a, quotas: [a=1, a=2]}]": "twice",

		`[{entity: "ip=::ffff:10.0.0.1", quotas: [a=1]}, {entity: ip=10.0.0.1, quotas: [a=2]}]`: "twice",
	} {
		if _, err := parseQuotas([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// A cluster has its own way to write an address.
func TestAnAddressIsTheSameHoweverItIsWritten(t *testing.T) {
	now, err := parseQuotas([]byte(`[{entity: "ip=2001:db8::1", quotas: [a=1]}]`))
	wanted, wrong := parseQuotas([]byte(`[{entity: "ip=2001:DB8:0:0:0:0:0:1", quotas: [a=1]}]`))
	if changes := difference(now, wanted, true); err != nil || wrong != nil || len(changes) > 0 {
		t.Errorf("%+v, %v, %v", changes, err, wrong)
	}
}
