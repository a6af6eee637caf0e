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
	"active_offset_expiry":     "b51307dfe39cfb6b",
	"admin":                    "201d5cde8a1b1b1f",
	"blocking_members":         "7d17d091bbe17d7a",
	"clock":                    "570a56fa31bdb320",
	"consumer_absent_members":  "a73292ea54058846",
	"consumer_disconnect":      "d3887c6393d79a21",
	"consumer_downgrade":       "3ba845a349849afb",
	"consumer_expiry":          "5bd38325eb126721",
	"consumer_heartbeat_order": "d865dc6a98b53a12",
	"consumer_join":            "74ce76b8f4724380",
	"consumer_late_disconnect": "cfca362d79f2fcea",
	"consumer_mixed":           "089a6671a1d3e774",
	"consumer_read_only_log":   "a8e4247a7a8f3c3d",
	"consumer_regex":           "9ca0c8f7941d6fa3",
	"consumer_revoke_timeout":  "1b3ef9b2fb13d6d1",
	"consumer_static_replace":  "e864a77850004051",
	"cooperative":              "1475ce537af7690c",
	"expiry":                   "24f9966781931dd5",
	"failed_writes":            "b1fd0bd85ecf7099",
	"failover":                 "e488cbcbe418e16e",
	"failover_grace":           "1166c0ca0e569b16",
	"failover_grace_upgrade":   "db5e59d08b92fe03",
	"fencing":                  "c5612e95de1e4cce",
	"initial_delay":            "ec02df48935b13ba",
	"join_sync":                "502ec0f0c377c3a2",
	"last_offset":              "ea1ca2c28624a58f",
	"leave":                    "ea23d02b5e83f7eb",
	"leave_waiting":            "e3b0c44298fc1c14",
	"limits":                   "fabed48a3e543f0e",
	"offset_expiry":            "73252295b3c99dab",
	"offsets":                  "115ca9ec725898f7",
	"old_join_versions":        "a2117ee05fd2910b",
	"protocols":                "8ce5a5c0cd040e3e",
	"races":                    "b6b303be4976c6cb",
	"rejoin_after_conversion":  "c1797d50660ee218",
	"restart":                  "9db7f33591d79224",
	"retention_override":       "04f3e78270197c21",
	"size":                     "e3b0c44298fc1c14",
	"slow_member":              "316b8d2b9bdb5acc",
	"static":                   "ce1dc4db3d3da295",
	"static_expiry":            "b1bacc61c1627d78",
	"static_failover":          "1fff841839185a6a",
	"static_metadata":          "2e1f223f9f91d351",
	"static_pending_id":        "6a10cdafbe36381c",
	"static_waiting":           "093dc6ce70953264",
	"transactions":             "f020215ec1f0f6b8",
	"txn_owner":                "caecf3e2520b109d",
	"transactions_late":        "42c5c135206f0735",
	"transactions_members":     "4d7b78701715e270",
}
