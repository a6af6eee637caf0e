package group

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// The bytes and order of the records written by each testdata script must not change.
func TestScriptRecordsGolden(t *testing.T) {
	paths, err := filepath.Glob("testdata/*")
	if err != nil || len(paths) == 0 {
		t.Fatal("no scripts", err)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			if got, want := digestScriptRecords(t, path), goldenDigests[filepath.Base(path)]; got != want {
				t.Errorf("%q: %q, // was %q", filepath.Base(path), got, want)
			}
		})
	}
}

// digestScriptRecords runs a script and returns a hash of the records that it writes.
func digestScriptRecords(t *testing.T, path string) string {
	s, sum := newScript(), sha256.New()
	s.onWrite = func(r coordination.Record) { fmt.Fprintf(sum, "%x %x %t\n", r.Key, r.Value, r.Value == nil) }
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	datadriven.RunTestFromString(t, string(text), func(t *testing.T, d *datadriven.TestData) string {
		s.step(t, d)
		s.out = nil
		return d.Expected
	})
	return hex.EncodeToString(sum.Sum(nil))[:16]
}

// goldenDigests holds the expected record hash for each testdata script.
var goldenDigests = map[string]string{
	"admin":                "201d5cde8a1b1b1f",
	"awaited":              "7d17d091bbe17d7a",
	"clock":                "570a56fa31bdb320",
	"consumer_away":        "a73292ea54058846",
	"consumer_downgrade":   "3ba845a349849afb",
	"consumer_expiry":      "5bd38325eb126721",
	"consumer_join":        "74ce76b8f4724380",
	"consumer_lost":        "d3887c6393d79a21",
	"consumer_lost_late":   "cfca362d79f2fcea",
	"consumer_mixed":       "089a6671a1d3e774",
	"consumer_overdue":     "1b3ef9b2fb13d6d1",
	"consumer_place":       "e864a77850004051",
	"consumer_refused":     "a8e4247a7a8f3c3d",
	"consumer_regex":       "9ca0c8f7941d6fa3",
	"consumer_turns":       "d865dc6a98b53a12",
	"cooperative":          "1475ce537af7690c",
	"ended_rejoined":       "c1797d50660ee218",
	"expiry":               "24f9966781931dd5",
	"failed_writes":        "b1fd0bd85ecf7099",
	"fencing":              "c5612e95de1e4cce",
	"handover":             "e488cbcbe418e16e",
	"initial_delay":        "ec02df48935b13ba",
	"join_sync":            "502ec0f0c377c3a2",
	"last_offset":          "ea1ca2c28624a58f",
	"leave":                "ea23d02b5e83f7eb",
	"leave_waiting":        "e3b0c44298fc1c14",
	"limits":               "fabed48a3e543f0e",
	"live_expiry":          "b51307dfe39cfb6b",
	"offset_expiry":        "73252295b3c99dab",
	"offsets":              "115ca9ec725898f7",
	"old_joins":            "a2117ee05fd2910b",
	"own_retention":        "04f3e78270197c21",
	"protocols":            "8ce5a5c0cd040e3e",
	"races":                "b6b303be4976c6cb",
	"restart":              "9db7f33591d79224",
	"size":                 "e3b0c44298fc1c14",
	"slow_member":          "316b8d2b9bdb5acc",
	"static":               "ce1dc4db3d3da295",
	"static_expiry":        "b1bacc61c1627d78",
	"static_handed_id":     "6a10cdafbe36381c",
	"static_handover":      "1fff841839185a6a",
	"static_metadata":      "2e1f223f9f91d351",
	"static_waiting":       "093dc6ce70953264",
	"transactions":         "f020215ec1f0f6b8",
	"transactions_late":    "42c5c135206f0735",
	"transactions_members": "4d7b78701715e270",
	"trusted":              "1166c0ca0e569b16",
	"trusted_upgrade":      "db5e59d08b92fe03",
}
