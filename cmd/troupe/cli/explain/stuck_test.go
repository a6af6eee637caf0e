package explain

import "testing"

func TestParsePartition(t *testing.T) {
	for arg, topic := range map[string]string{
		"a-3": "a", "a/3": "a", "a-1-3": "a-1", "a-1/3": "a-1", "a--3": "a-", "a": "", "-3": "", "a/-3": "", "a-": "",
	} {
		if got, err := parsePartition(arg); got.Topic != topic || (err == nil) != (got.Partition == 3) {
			t.Errorf("%s: got %v, %v, want topic %q", arg, got, err, topic)
		}
	}
}
