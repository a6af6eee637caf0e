package config

import (
	"maps"
	"testing"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/yamldoc"
)

func TestYAMLScalarsRetainTheirText(t *testing.T) {
	const text = `
admin:
  token: 007
password: &secret 1.50
alias: *secret
users: [0x10, 1e3, 2027-01-04]
unset:
empty: {}
`
	var doc map[string]yamlValue
	if err := yamldoc.Unmarshal([]byte(text), &doc); err != nil {
		t.Fatal(err)
	}

	got := map[string]string{}
	flatten("", doc, func(name, value string) { got[name] = value })

	want := map[string]string{
		"admin.token": "007",
		"password":    "1.50",
		"alias":       "1.50",
		"users":       "0x10,1e3,2027-01-04",
		"unset":       "",
	}
	if !maps.Equal(got, want) {
		t.Errorf("got settings %q, want %q", got, want)
	}
}
