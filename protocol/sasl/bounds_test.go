package sasl

import (
	"runtime"
	"strings"
	"testing"
)

// What is kept between the two steps of SCRAM is in nobody's budget, so it is small: wherever in
// its message a stranger puts the bulk, it is refused before anything is looked up.
func TestScramKeepsLittleOfStrangers(t *testing.T) {
	bulk, name := strings.Repeat("x", 500<<10), strings.Repeat("x", LongestName)
	for what, c := range map[string]struct {
		first string
		taken bool
	}{
		"a usual message":         {"n,,n=alice,r=" + bulk[:32], true},
		"a delegation token":      {"n,,n=id,r=" + bulk[:32] + ",tokenauth=true", true},
		"all as long as it may":   {"n,a=" + name + ",n=" + name + ",r=" + bulk[:512] + ",trace=" + bulk[:1024], true},
		"a name that is escaped":  {"n,,n=" + strings.Repeat("=2C", LongestName) + ",r=" + bulk[:512], true},
		"a nonce that is longer":  {"n,,n=alice,r=" + bulk[:513], false},
		"bulk in the nonce":       {"n,,n=alice,r=" + bulk, false},
		"bulk in an extension":    {"n,,n=alice,r=abc,trace=" + bulk, false},
		"bulk in many extensions": {"n,,n=alice,r=abc" + strings.Repeat(",a=b", 100_000), false},
		"bulk in the identity":    {"n,a=" + bulk + ",n=alice,r=abc", false},
	} {
		looked := false
		e, err := NewScram(ScramSHA256, func(string, bool) Credential {
			looked = true
			return Credential{Salt: []byte("s"), Iterations: MinIterations}
		}, func() string { return "n" })
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := step(t, e, c.first); (err == nil) != c.taken || looked != c.taken {
			t.Errorf("%s: %v; looked up: %t", what, err, looked)
		}
	}
}

// No token costs much more memory than it has bytes, which are what its sender is counted for.
func TestSeparatorsTakeNoMemory(t *testing.T) {
	const size = 500 << 10
	begin := func() Exchange {
		e, err := NewScram(ScramSHA256, func(string, bool) Credential { return Credential{} }, func() string { return "n" })
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	begun := begin()
	if _, _, err := step(t, begun, "n,,n=alice,r=abc"); err != nil {
		t.Fatal(err)
	}
	for what, c := range map[string]struct {
		Exchange
		separator string
	}{
		"PLAIN":           {NewPlain(nil), "\x00"},
		"SCRAM, at first": {begin(), ","},
		"SCRAM, at last":  {begun, ","},
		"OAUTHBEARER":     {NewBearer(nil), "\x01"},
	} {
		token := []byte("n,," + strings.Repeat(c.separator, size))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, _, err := c.Step(token)
		runtime.ReadMemStats(&after)
		if took := after.TotalAlloc - before.TotalAlloc; err == nil || took > 2*size {
			t.Errorf("%s: %d KiB take %d KiB: %v", what, size>>10, took>>10, err)
		}
	}
}
