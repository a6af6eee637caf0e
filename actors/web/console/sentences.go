package console

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// sharedSentences contains the patterns for events with several records. "|" separates the
// clauses of a pattern, and a clause is omitted if one of its placeholders has no value. See
// eventRow.placeholder for the placeholders.
var sharedSentences = map[string]string{
	"node.started":          "{nodes} started",
	"node.connected":        "{nodes} established peer connections",
	"node.lost":             "{nodes} lost the connection to node {peer}",
	"node.stopped":          "node {peer} shut down gracefully",
	"node.recovered":        "{nodes} reconnected to node {peer}| after {downtime}",
	"quorum.lost":           "{nodes} lost the metadata quorum| without {missing_nodes}",
	"quorum.leaderless":     "the metadata has a quorum but no leader",
	"quorum.restored":       "{nodes} regained the metadata quorum| after {duration}",
	"quorum.leader_changed": "metadata leadership moved| from {from_nodes}| to {to_nodes}",
	"partition.offline":     "{nodes} lost the quorum of {partition_count:partition}|, affecting {topics}",
	"partition.leaderless":  "no leader was elected for {partition_count:partition}|, affecting {topics}",
	"partition.online":      "{partition_count:partition} became available again",
	"isr.shrunk":            "{partition_count:partition} became under-replicated| without {missing_nodes}",
	"isr.below_minimum":     "{partition_count:partition} fell below min.insync.replicas|, affecting {topics}",
	"isr.restored":          "{partition_count:partition} became fully replicated| after {duration}",
	"replica.stalled":       "operations stalled on {nodes}|: {phase}",
	"replica.resumed":       "stalled operations resumed on {nodes}| after {duration}",
	partitionMoving:         "{nodes} started to reassign {moving}",
	leaderChanged:           "leadership of {partition_count:partition} moved| from {from_nodes}| to {to_nodes}",
}

// localSentences contains the patterns for events that one node logs. Their records are never
// combined.
var localSentences = map[string]string{
	"node.joined":           "{nodes} joined the cluster",
	"node.removed":          "node {removed} was removed from the cluster",
	"node.unclean_shutdown": "{nodes} is recovering from an unclean shutdown",
	"node.isolated":         "{nodes} lost contact with a majority of the nodes",
	"node.unisolated":       "{nodes} regained contact with a majority of the nodes",
	"node.impaired":         "{nodes} became impaired and declines leadership|: {cause}",
	"node.unimpaired":       "{nodes} is no longer impaired",
	"node.fenced":           "{nodes} rejects clients because its metadata is stale",
	"node.unfenced":         "{nodes} accepts clients again",
	"backup.created":        "a manual backup created a restore point|: {point}",
	"group.rebalanced":      "group {group} rebalanced| and has {members:member}",
	"group.members_expired": "group {group} removed {expired:member} after a timeout",
	"group.records_lost":    "the log of {topic} starts {offsets:offset} after the commits of group {group}",
	"group.records_at_risk": "group {group} is about to lose records of {topic}| to {limit}",
	"group.records_skipped": "{principal} skipped records for group {group}",
	"group.deleted":         "{principal} deleted group {group}",
	"group.config_changed":  "{principal} changed the settings of group {group}|: {settings}| (was {previous})",
	"group.offsets_set":     "{principal} set the offsets of group {group}",
	"group.offsets_deleted": "{principal} deleted offsets of group {group}",
	"transaction.timed_out": "transaction {transactional_id} timed out| after {duration}| and was aborted",
	"transaction.aborted":   "{principal} aborted transaction {transactional_id}",

	"topic.deleted_records_fetched": "consumers fetched deleted records of {topic}",

	"topic.created":          "{principal} created topic {topic}| with {partition_count:partition}",
	"topic.deleted":          "{principal} deleted topic {topic}",
	"topic.config_changed":   "{principal} changed the settings of topic {topic}|: {settings}| (was {previous})",
	"topic.partitions_added": "{principal} extended topic {topic} to {to:partition}",
	"topic.records_deleted":  "{principal} deleted records| from {topics}",
	"partition.reassigned":   "{principal} requested a reassignment| of {topic}-{partition}",
	"partition.reverted":     "{principal} canceled a reassignment| of {topic}-{partition}",
	"broker.config_changed":  "{principal} changed broker settings|: {settings}| (was {previous})",
	"acl.created":            "{principal} created ACLs|: {acls}",
	"acl.deleted":            "{principal} deleted ACLs|: {acls}",
	"user.password_set":      "{principal} set a password| for user {user}",
	"user.password_deleted":  "{principal} deleted a password| of user {user}",
	"quota.changed":          "{principal} changed a client quota| of {quota_entity}|: {settings}| (was {previous})",
	"registry.changed":       "{principal} changed| subject {subject} in| the schema registry",
	"access.login_failed":    "a login failed on {nodes}| from {client}|: {error}",
	"access.denied":          "{principal} was denied| {operation}| access| to topic {topic}| to group {group}",
}

// defaultSentence applies to other events, and if the first clause of a pattern is omitted.
const defaultSentence = "{nodes} reported|: {message}| (topic {topic})| (group {group})| (requested by {principal})"

var placeholderPattern = regexp.MustCompile(`\{[a-z_:]+\}`)

// describe returns one sentence about the event.
func (e *eventRow) describe() string {
	text := e.expand(cmp.Or(sharedSentences[e.Kind], localSentences[e.Kind]))
	if text == "" {
		text = e.expand(defaultSentence)
	}

	if text[0] >= 'a' && text[0] <= 'z' {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	return text + "."
}

// expand fills in a pattern. It returns "" if the first clause is omitted.
func (e *eventRow) expand(pattern string) (text string) {
	for clause := range strings.SplitSeq(pattern, "|") {
		complete := true
		clause = placeholderPattern.ReplaceAllStringFunc(clause, func(name string) string {
			value := e.placeholder(strings.Trim(name, "{}"))
			complete = complete && value != ""
			return value
		})

		if complete {
			text += clause
		} else if text == "" {
			break
		}
	}
	return text
}

// placeholder returns the text for an attribute name, for "nodes" (the logging nodes), for
// "message", for "quota_entity", for "moving" (the records' partitions), or for a count of the form
// "attribute:noun". It returns "" if the value is absent or hidden.
func (e *eventRow) placeholder(name string) string {
	key, noun, isCount := strings.Cut(name, ":")
	values := e.values(key)
	switch {
	case key == "nodes":
		return formatNodes(e.nodes())
	case key == "message":
		return e.Records[0].Message
	case key == "quota_entity":
		return e.quotaEntity()
	case key == "moving":
		return cmp.Or(formatFirstNames("partition", e.values("partition")), pluralize(len(e.Records), "partition"))
	case len(values) == 0:
		return ""
	case isCount:
		return pluralize(e.count(key), noun)
	case key == "topics":
		return formatFirstNames("topic", values)
	case key == "phase":
		return strings.Join(values, ", ")
	case key == "principal" && values[0] == "User:ANONYMOUS":
		return "an anonymous client"
	case key == "duration", key == "downtime":
		if d, err := time.ParseDuration(values[0]); err == nil {
			return formatDuration(d)
		}
	case strings.HasSuffix(key, "_nodes"): // each value has the form "[1 2]"
		var ids []int
		for field := range strings.FieldsSeq(strings.Join(values, " ")) {
			if id, err := strconv.Atoi(strings.Trim(field, "[]")); err == nil {
				ids = append(ids, id)
			}
		}
		return formatNodes(ids)
	}
	return values[0]
}

// quotaEntity returns a phrase such as "user alice and the default client ID".
func (e *eventRow) quotaEntity() string {
	var parts []string
	for _, part := range []struct{ key, noun string }{
		{"quota_user", "user"}, {"quota_client_id", "client ID"}, {"quota_ip", "IP address"},
	} {
		for _, name := range e.values(part.key) {
			if name == metadata.DefaultEntity {
				parts = append(parts, "the default "+part.noun)
			} else {
				parts = append(parts, part.noun+" "+name)
			}
		}
	}
	return strings.Join(parts, " and ")
}

// values returns the distinct values of an attribute in all records.
func (e *eventRow) values(key string) (all []string) {
	for _, r := range e.Records {
		for _, a := range r.Attrs {
			if a.Truncated {
				a.Value += "…"
			}
			if a.Key == key && a.Value != "" && !slices.Contains(all, a.Value) {
				all = append(all, a.Value)
			}
		}
	}
	return all
}

// count returns the highest total that one node logged for a numeric attribute.
func (e *eventRow) count(key string) (highest int) {
	totals := map[int32]int{}
	for _, r := range e.Records {
		n, _ := strconv.Atoi(r.attr(key)) // an absent attribute counts as zero
		totals[r.Node] += n
		highest = max(highest, totals[r.Node])
	}
	return highest
}

// formatNodes returns a phrase such as "nodes 1 and 2". It modifies ids.
func formatNodes(ids []int) string {
	slices.Sort(ids)
	var names []string
	for _, id := range slices.Compact(ids) {
		names = append(names, strconv.Itoa(id))
	}
	return formatList("node", names)
}

// formatFirstNames lists the first few names. Log records list internal topics last.
func formatFirstNames(noun string, names []string) string {
	const maxNames = 3
	if len(names) > maxNames {
		names = append(names[:maxNames:maxNames], "more")
	}
	return formatList(noun, names)
}

func formatList(noun string, names []string) string {
	switch n := len(names); n {
	case 0:
		return ""
	case 1:
		return noun + " " + names[0]
	default:
		return noun + "s " + strings.Join(names[:n-1], ", ") + " and " + names[n-1]
	}
}
