package clusterhealth

import (
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// maxTopicsInCommand bounds the length of a suggested command.
const maxTopicsInCommand = 100

// assessProtection reports the protected topics that inherit their cleanup policy or its limits.
func assessProtection(image *metadata.Image) []Problem {
	var names []string
	for name, t := range image.Topics {
		if t.HasIncompleteProtection() {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)

	scope := ""
	if len(names) > maxTopicsInCommand {
		scope = fmt.Sprintf(" to the first %d of %d", maxTopicsInCommand, len(names))
		names = names[:maxTopicsInCommand]
	}

	// Topic names need no quotes, but one that starts with a dash would be a flag. It sorts first.
	topics, flag := strings.Join(names, " "), "--set "+configdef.DeletionProtection+"=true"
	arguments := topics + " " + flag
	if strings.HasPrefix(topics, "-") {
		arguments = flag + " -- " + topics
	}

	return []Problem{{Kind: ProtectionIncomplete, Node: -1, Reason: fmt.Sprintf(
		"protected topics inherit their cleanup policy or limits, so a changed default can delete their records; "+
			"add the values in effect%s with: troupe topic alter %s", scope, arguments)}}
}
