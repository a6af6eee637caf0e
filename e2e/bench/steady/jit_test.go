package steady

import "testing"

func TestParseJITSeconds(t *testing.T) {
	const fields = " R 1 2 3 0 -1 4194368 900 0 0 0 1850 50 7 7 20 0 109"
	for stat, want := range map[string]float64{
		"1461 (C2 CompilerThre)" + fields: 19,
		"1806 (ReplicaFetcherT)" + fields: 0,
		"":                                0,
	} {
		if got := parseJITSeconds(stat); got != want {
			t.Errorf("parseJITSeconds(%q) = %g, want %g", stat, got, want)
		}
	}
}
