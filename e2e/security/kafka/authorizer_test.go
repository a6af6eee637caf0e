//go:build kafka

package kafka

import (
	"encoding/json"
	"flag"
	"math/rand/v2"
	"os"
	"testing"
	"time"
)

var (
	sets   = flag.Int("sets", 20_000, "number of random ACL sets to compare")
	seed   = flag.Uint64("seed", uint64(time.Now().UnixNano()), "random seed")
	record = flag.Int("record", 0, "number of sets to record with Kafka's results for tests without Java")
)

// Troupe validates, filters and evaluates ACLs like Kafka's StandardAuthorizer.
func TestAuthorizerMatchesKafka(t *testing.T) {
	t.Logf("seed %d (-seed repeats it)", *seed)
	kafka, d := startJavaAuthorizer(t), generator{rand.New(rand.NewPCG(*seed, 0))}
	different, allowedCount, total := 0, 0, 0
	var saved []recordedCase
	for at := range *sets {
		tc := recordedCase{Set: d.set()}
		tc.Verdict = kafka.evaluate(tc.Set)
		if different += tc.reportDifferences(t, at); different > 20 {
			t.Fatal("too many differences")
		}
		for _, allowed := range tc.Verdict.Allowed {
			total++
			if allowed {
				allowedCount++
			}
		}
		if at < *record {
			saved = append(saved, tc)
		}
	}
	if len(saved) > 0 {
		writeRecordedCases(t, saved)
	}
	t.Logf("%d differences in %d sets; %d queries, %d allowed", different, *sets, total, allowedCount)
	if *sets >= 100 && (allowedCount < total/10 || allowedCount > total*9/10) {
		t.Errorf("%d of %d queries were allowed, want between 10 and 90 percent for useful coverage",
			allowedCount, total)
	}
}

// writeRecordedCases saves the cases and Kafka's results as JSON lines.
func writeRecordedCases(t *testing.T, all []recordedCase) {
	t.Helper()
	var out []byte
	for _, tc := range all {
		line, err := json.Marshal(tc)
		if err != nil {
			t.Fatal(err)
		}
		out = append(append(out, line...), '\n')
	}
	if err := os.WriteFile(recordedCasesFile, out, 0o644); err != nil {
		t.Fatal(err)
	}
}
