package compat

import (
	"reflect"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"
)

func TestCheckAcceptsLinkedBadger(t *testing.T) {
	if err := Check(); err != nil {
		t.Fatal(err)
	}
}

func TestCheckVersion(t *testing.T) {
	app := func(version string, replace *debug.Module) *debug.BuildInfo {
		return &debug.BuildInfo{Path: "example.com/app", Deps: []*debug.Module{
			{Path: "github.com/dgraph-io/badger/v3", Version: "v3.2103.5"},
			{Path: badgerModule, Version: version, Replace: replace},
		}}
	}
	module := func(path, version string) *debug.Module { return &debug.Module{Path: path, Version: version} }
	test := &debug.BuildInfo{Path: "example.com/app.test"}
	const (
		newer   = "v4.99.0"
		cache   = "/go/pkg/mod/" + badgerModule + "@"
		trimmed = badgerModule + "@" + testedVersion
		vendor  = "/app/vendor/" + badgerModule
		unknown = "cannot determine"
	)
	for _, tc := range []struct {
		name         string
		info         *debug.BuildInfo
		dir, wantErr string
	}{
		{"tested", app(testedVersion, nil), vendor, ""},
		{"newer", app(newer, nil), vendor, newer},
		{"pinned by replace", app(newer, module(badgerModule, testedVersion)), "", ""},
		{"upgraded by replace", app(testedVersion, module(badgerModule, newer)), trimmed, newer},
		{"fork", app(testedVersion, module("example.com/fork", testedVersion)), trimmed, "example.com/fork"},
		{"directory", app(testedVersion, module("../badger", "(devel)")), trimmed, "replaced by ../badger"},
		{"workspace", app("(devel)", nil), "/src/badger", "(devel)"},
		{"test", test, cache + testedVersion, ""},
		{"test with trimpath", test, trimmed, ""},
		{"test with newer", test, cache + newer, newer},
		{"test with directory", test, "/src/badger", unknown},
		{"test with vendor", test, vendor, ""},
		{"no build info", nil, cache + testedVersion, ""},
		{"no build info with vendor", nil, vendor, unknown},
	} {
		err := checkVersion(tc.info, tc.dir)
		if (err == nil) != (tc.wantErr == "") || err != nil && !strings.Contains(err.Error(), tc.wantErr) {
			t.Errorf("%s: got error %v, want %q", tc.name, err, tc.wantErr)
		}
	}
}

func TestResolveLayoutReportsMismatch(t *testing.T) {
	for want, db := range map[string]any{
		"is not a struct":      0,
		"vlog does not exist":  struct{}{},
		"lc has type int":      struct{ lc int }{1},
		"expected atomic.Uint": struct{ isClosed bool }{true},
	} {
		_, err := resolveLayout(reflect.TypeOf(db), reflect.TypeFor[badger.Txn](), reflect.TypeFor[badger.Item]())
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%T: got error %v, want %q", db, err, want)
		}
	}
}
