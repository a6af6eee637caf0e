package suggest

// The tables in this file list exact equivalents, which the CLI accepts but does not show in its
// help. A command or flag that is only similar gets a hint instead.

// CommandAliases maps commands of rpk, kcl and kafkactl to Troupe commands.
var CommandAliases = map[string]string{
	// rpk and kcl
	"cluster health":     "cluster status",
	"cluster txn":        "txn",
	"misc errcode":       "explain error",
	"security acl":       "acl",
	"security user":      "user",
	"topic alter-config": "topic alter",
	"topic consume":      "consume",
	"topic produce":      "produce",

	// kafkactl
	"create topic":            "topic create",
	"delete consumer-group":   "group delete",
	"delete topic":            "topic delete",
	"describe consumer-group": "group describe",
	"describe topic":          "topic describe",
	"get brokers":             "broker list",
	"get consumer-groups":     "group list",
	"get topics":              "topic list",
}

// FlagAlias is another tool's spelling of a flag or an argument.
type FlagAlias struct {
	Name      string // may be empty if Shorthand is set
	Shorthand string
	// Flag is the equivalent Troupe flag. If it is empty, the alias supplies the command's argument.
	Flag string
	// Value is the fixed value of Flag. If it is empty, the alias takes the value.
	Value string
}

var (
	brokerListAlias = FlagAlias{Name: "broker-list", Flag: "brokers"}
	groupAlias      = FlagAlias{Name: "group"}
	noConfirmAlias  = FlagAlias{Name: "no-confirm", Flag: "yes", Value: "true"}
	partitionsAlias = FlagAlias{Name: "partitions", Flag: "partition"}
	regexAlias      = FlagAlias{Shorthand: "r", Flag: "regex", Value: "true"}
	topicAlias      = FlagAlias{Name: "topic", Shorthand: "t"}

	principalAliases = []FlagAlias{{Name: "allow-principal", Flag: "allow"}, {Name: "deny-principal", Flag: "deny"}}
)

// FlagAliases lists the aliases of each command. They are not global, because a name can have
// another meaning for another command.
var FlagAliases = map[string][]FlagAlias{
	"acl create": principalAliases,
	"acl list":   principalAliases,
	"consume": {
		brokerListAlias, partitionsAlias, topicAlias,
		{Name: "from-beginning", Flag: "offset", Value: "start"},
		{Name: "max-messages", Shorthand: "c", Flag: "num"},
	},
	"group describe": {
		groupAlias,
		{Name: "members", Flag: "section", Value: "members"},
		{Name: "offsets", Flag: "section", Value: "lag"},
		{Name: "print-summary", Shorthand: "s", Flag: "section", Value: "summary"},
	},
	"group list": {{Name: "states", Flag: "state"}},
	"group reset": {
		groupAlias,
		{Name: "execute", Flag: "yes", Value: "true"},
		{Name: "shift-by", Flag: "shift"},
		{Name: "to-earliest", Flag: "to", Value: "start"},
		{Name: "to-file", Flag: "offsets"},
		{Name: "to-latest", Flag: "to", Value: "end"},
		{Name: "topics", Flag: "topic"},
	},
	"produce":              {brokerListAlias, topicAlias},
	"topic add-partitions": {{Name: "num", Flag: "add"}},
	"topic alter": {
		noConfirmAlias,
		{Name: "delete", Shorthand: "d", Flag: "unset"},
		{Name: "dry", Flag: "dry-run", Value: "true"},
	},
	"topic analyze": {regexAlias},
	"topic create": {
		topicAlias,
		{Name: "config", Flag: "set"},
		{Name: "dry", Shorthand: "d", Flag: "dry-run", Value: "true"},
		{Name: "replication-factor", Flag: "replicas"},
		{Name: "topic-config", Flag: "set"},
	},
	"topic delete": {regexAlias},
	"topic describe": {
		regexAlias, topicAlias,
		{Name: "print-all", Shorthand: "a", Flag: "defaults", Value: "true"},
		{Name: "print-configs", Shorthand: "c", Flag: "section", Value: "configs"},
		{Name: "print-partitions", Shorthand: "p", Flag: "section", Value: "partitions"},
		{Name: "print-summary", Shorthand: "s", Flag: "section", Value: "summary"},
	},
	"topic list": {regexAlias},
	"topic trim": {noConfirmAlias, partitionsAlias},
}
