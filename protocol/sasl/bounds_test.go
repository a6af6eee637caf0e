package sasl

import (
	"runtime"
	"strings"
	"testing"
)

// State between SCRAM steps is outside any memory budget, so oversized fields must be rejected
// before credential lookup.
func TestScramRejectsOversizedFirstMessage(t *testing.T) {
	padding, name := strings.Repeat("x", 500<<10), strings.Repeat("x", MaxUserNameBytes)
	for caseName, c := range map[string]struct {
		first    string
		accepted bool
	}{
		"typical message":    {"n,,n=alice,r=" + padding[:32], true},
		"a delegation token": {"n,,n=id,r=" + padding[:32] + ",tokenauth=true", true},
		"maximum field lengths": {"n,a=" + name + ",n=" + name + ",r=" + padding[:512] + ",trace=" + padding[:1024],
			true},
		"a name that is escaped":           {"n,,n=" + strings.Repeat("=2C", MaxUserNameBytes) + ",r=" + padding[:512], true},
		"nonce above limit":                {"n,,n=alice,r=" + padding[:513], false},
		"oversized nonce":                  {"n,,n=alice,r=" + padding, false},
		"oversized extension":              {"n,,n=alice,r=abc,trace=" + padding, false},
		"bulk in many extensions":          {"n,,n=alice,r=abc" + strings.Repeat(",a=b", 100_000), false},
		"oversized authorization identity": {"n,a=" + padding + ",n=alice,r=abc", false},
	} {
		lookupCalled := false
		e, err := NewScram(ScramSHA256, func(string, bool) Credential {
			lookupCalled = true
			return Credential{Salt: []byte("s"), Iterations: MinIterations}
		}, func() string { return "n" })
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := step(t, e, c.first); (err == nil) != c.accepted || lookupCalled != c.accepted {
			t.Errorf("%s: %v; looked up: %t", caseName, err, lookupCalled)
		}
	}
}

// Parsing must not allocate much more than the message size, which is charged to the sender.
func TestStepAllocationBoundedWithManySeparators(t *testing.T) {
	const size = 500 << 10
	begin := func() Exchange {
		e, err := NewScram(ScramSHA256, func(string, bool) Credential { return Credential{} },
			func() string { return "n" })
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	begun := begin()
	if _, _, err := step(t, begun, "n,,n=alice,r=abc"); err != nil {
		t.Fatal(err)
	}
	for caseName, c := range map[string]struct {
		Exchange
		separator string
	}{
		"PLAIN":               {NewPlain(nil), "\x00"},
		"SCRAM first message": {begin(), ","},
		"SCRAM final message": {begun, ","},
		"OAUTHBEARER":         {NewBearer(nil), "\x01"},
	} {
		token := []byte("n,," + strings.Repeat(c.separator, size))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, _, err := c.Step(token)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; err == nil || allocated > 2*size {
			t.Errorf("%s: %d KiB message allocated %d KiB: %v", caseName, size>>10, allocated>>10, err)
		}
	}
}
