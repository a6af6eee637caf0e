package suggest

// FlagEquivalents maps flags of Kafka's scripts and rpk to a Troupe flag, optionally with its value.
var FlagEquivalents = map[string]string{
	"add-config":         "set",
	"broker-list":        "brokers",
	"command-config":     "profile",
	"delete-config":      "unset",
	"execute":            "yes",
	"force":              "yes",
	"from-beginning":     "offset start",
	"isolation-level":    "read-committed",
	"max-messages":       "num",
	"no-confirm":         "yes",
	"replication-factor": "replicas",
}

// CommandFlagEquivalents is like FlagEquivalents for rpk flags and shorthands that apply to one
// command.
var CommandFlagEquivalents = map[string]map[string]string{
	"troupe consume":              {"r": "regex"},
	"troupe topic add-partitions": {"num": "add"},
	"troupe topic analyze":        {"r": "regex"},
	"troupe topic delete":         {"r": "regex"},
	"troupe topic list":           {"r": "regex"},
	"troupe topic describe": {
		"p": "section partitions", "print-partitions": "section partitions",
		"c": "section configs", "print-configs": "section configs",
		"s": "section summary", "print-summary": "section summary",
		"a": "defaults", "print-all": "defaults",
		"r": "regex",
	},
}

// Closest returns the candidate that is most similar to name, or "" if all of them differ in more than
// a third of its characters.
func Closest(name string, candidates []string) string {
	best, minDistance := "", len(name)/3+1
	for _, candidate := range candidates {
		if d := EditDistance(name, candidate); d < minDistance {
			best, minDistance = candidate, d
		}
	}
	return best
}

// EditDistance returns the bytewise Levenshtein distance between a and b.
func EditDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost = 1 + min(diagonal, row[j], row[j+1])
			}
			diagonal, row[j+1] = row[j+1], cost
		}
	}
	return row[len(b)]
}
