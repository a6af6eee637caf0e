package coordination

import "testing"

// The result must match Kafka's Utils.abs(groupId.hashCode()) % partitions.
func TestPartitionOf(t *testing.T) {
	for key, want := range map[string]int32{
		"":                   0,
		"a":                  97 % 50,
		"group":              98629247 % 50,
		"polygenelubricants": 0, // hashes to MinInt32, which Kafka maps to 0
		"größe-\U0001F600":   21,
	} {
		if got := PartitionOf(key, 50); got != want {
			t.Errorf("%q: got partition %d, want %d", key, got, want)
		}
	}
}
