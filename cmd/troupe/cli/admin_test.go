package cli

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestAdminAddressPrecedence(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	all := profiles{Profiles: map[string]settings{"p": {"bootstrap.servers": "p:9092", "admin.url": "p:80"}}}
	if err := all.save(); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		tool            Tool
		env, flag, want string
	}{
		{want: "127.0.0.1:9094"},
		{tool: Tool{brokers: "a:1, [::1]:5,b"}, want: "a:3 [::1]:7 b:9094"},
		{tool: Tool{profile: "p"}, want: "p:80"},
		{env: "e:1", want: "e:1"},
		{tool: Tool{profile: "p", brokers: "other:1"}, env: "e:1", want: "other:3"},
		{tool: Tool{brokers: "other:1"}, flag: "https://u:a,b@f:1", want: "https://u:a,b@f:1"},
	} {
		t.Setenv("TROUPE_ADMIN_ADDRESS", test.env)
		got, err := test.tool.AdminSettings(test.flag, "", "")
		if err != nil || strings.Join(got.Addresses, " ") != test.want {
			t.Errorf("%+v: got %v, %v", test, got.Addresses, err)
		}
	}
}
