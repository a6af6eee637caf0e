package suggest

// FlagEquivalents maps flags of Kafka's scripts and rpk to a similar Troupe flag. The hint applies
// to each command that has that flag and no such entry in FlagAliases.
var FlagEquivalents = map[string]string{
	"add-config":         "set",
	"allow-host":         "host",
	"allow-principal":    "allow",
	"broker-list":        "brokers",
	"command-config":     "profile",
	"delete-config":      "unset",
	"deny-host":          "host",
	"deny-principal":     "deny",
	"dry":                "dry-run",
	"execute":            "yes",
	"force":              "yes",
	"isolation-level":    "read-committed",
	"no-confirm":         "yes",
	"replication-factor": "replicas",

	"resource-pattern-type": "prefixed",
}

const (
	keyFormatHint  = `use --format '%k:%v\n' for a key, a colon and the value`
	passwordHint   = "pass the password on standard input, because other users can see command lines"
	detailsHint    = "use `troupe topic describe TOPIC`"
	groupRegexHint = "pass the names, which `troupe group list` prints"
	healthHint     = "repeat `troupe cluster status` until it exits with 0"
	offsetFileHint = "use --topic, which deletes the offsets of all partitions of a topic"
	trimFileHint   = "run the command with --partition and --to for each line of the file"
	valueHint      = "pass the value as an argument after the topic, or on standard input"
)

// CommandFlagHints maps a command and an unknown flag or shorthand to a hint.
var CommandFlagHints = map[string]map[string]string{
	"": {
		"b": "put it after a command, such as `troupe consume TOPIC -b HOST:PORT`",
		"C": "use `troupe consume TOPIC`",
		"L": "use `troupe topic list` and `troupe broker list`",
		"P": "use `troupe produce TOPIC`",
	},
	"cluster status": {"e": healthHint, "exit-when-healthy": healthHint},
	"consume": {
		"G":          "use --group",
		"J":          "use --format json",
		"K":          keyFormatHint,
		"print-keys": keyFormatHint,
		"q":          "omit it, and use 2>/dev/null to hide everything except the records",
		"r":          "use --regex, whose patterns must match the whole name",
		"tail":       "use --offset -N --exit for the last N offsets of each partition",
	},
	"group describe":      {"r": groupRegexHint, "regex": groupRegexHint},
	"group list":          {"s": "use --state"},
	"group offset-delete": {"f": offsetFileHint, "from-file": offsetFileHint},
	"group reset": {
		"all-topics":       "omit it, because the default is every topic with committed offsets",
		"allow-new-topics": "omit it and use `troupe group reset`, whose --topic accepts any topic",
		"by-duration":      "use --to @AGE, such as @1h30m",
		"newest":           "use --to end",
		"oldest":           "use --to start",
		"to-datetime":      "use --to @TIME, such as @2026-01-31T12:00:00Z",
		"to-offset":        "use --to OFFSET",
	},
	"produce":              {"K": keyFormatHint, "v": valueHint, "value": valueHint},
	"topic add-partitions": {"partitions": "use --to for the new total, or --add"},
	"topic alter": {
		"append":     "use --set NAME+=VALUE",
		"partitions": "use `troupe topic add-partitions TOPIC --to N`",
		"subtract":   "use --set NAME-=VALUE",
	},
	"topic list": {"d": detailsHint, "detailed": detailsHint},
	"topic trim": {
		"f":         trimFileHint,
		"from-file": trimFileHint,
		"offset":    "use --to, where -N means N offsets before the end",
	},
	"txn producers": {"topics": "pass the topics as arguments"},
	"user create":   {"p": passwordHint, "password": passwordHint},
}

// Closest returns the candidate that is most similar to name, or "" if all of them differ in more than
// a third of its characters.
func Closest(name string, candidates []string) string {
	best := ""
	minDistance := len(name)/3 + 1
	for _, candidate := range candidates {
		if d := EditDistance(name, candidate); d < minDistance {
			best = candidate
			minDistance = d
		}
	}
	return best
}

// EditDistance returns the bytewise Levenshtein distance between a and b.
func EditDistance(a, b string) int {
	// Only one row of the distance matrix is stored. diagonal retains the cell of the previous row
	// that was just overwritten.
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
			diagonal = row[j+1]
			row[j+1] = cost
		}
	}
	return row[len(b)]
}
