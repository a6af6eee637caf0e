package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/troupe-mq/troupe/cmd/troupe/cli/commands"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/suggest"
)

// interpret parses and validates a command line without running it. It returns the selected command,
// its arguments and its visible flags in alphabetical order.
func interpret(line string) (meaning string, err error) {
	record := func(c *cobra.Command, args []string) error {
		words := slices.Concat([]string{commands.Name(c)}, args)
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Changed && !f.Hidden {
				words = append(words, "--"+f.Name+"="+strings.Trim(f.Value.String(), "[]"))
			}
		})
		meaning = strings.Join(words, " ")
		return nil
	}

	var disarm func(*cobra.Command)
	disarm = func(c *cobra.Command) {
		if c.Runnable() {
			c.RunE = record
		}
		for _, sub := range c.Commands() {
			disarm(sub)
		}
	}
	root := commandTree()
	disarm(root)
	commands.AddFlagAliases(root)
	normalizeFlags(root)

	_, err = run(root, strings.Fields(line))
	return meaning, err
}

func TestHabitualCommandsAreAccepted(t *testing.T) {
	for _, test := range [][2]string{
		// rpk
		{"cluster health", "cluster status"},
		{"cluster -b a:1 health", "cluster status --brokers=a:1"},
		{"cluster txn list", "txn list"},
		{"topic list", "topic list"},
		{"topic ls -r o.*", "topic list o.* --regex=true"},
		{"topic create t -p 6 -r 3", "topic create t --partitions=6 --replicas=3"},
		{"topic create t -c a=1 --topic-config b=2", "topic create t --set=a=1,b=2"},
		{"topic create t --dry", "topic create t --dry-run=true"},
		{"topic describe t -p", "topic describe t --section=partitions"},
		{"topic describe t --print-configs", "topic describe t --section=configs"},
		{"topic describe t -a", "topic describe t --defaults=true"},
		{"topic alter-config t --set retention.ms=1d", "topic alter t --set=retention.ms=1d"},
		{"topic alter-config t --delete a --no-confirm", "topic alter t --unset=a --yes=true"},
		{"topic alter-config t -s a=1 --dry", "topic alter t --dry-run=true --set=a=1"},
		{"topic add-partitions t --num 2", "topic add-partitions t --add=2"},
		{"topic analyze -r o.*", "topic analyze o.* --regex=true"},
		{"topic delete t", "topic delete t"},
		{"topic delete -r o.*", "topic delete o.* --regex=true"},
		{"topic trim-prefix t --to 5 --partitions 0,1", "topic trim t --partition=0,1 --to=5"},
		{"topic produce t -k 1 -H a=b", "produce t --header=a=b --key=1"},
		{"topic produce t -- -5", "produce t -5"},
		{"topic consume t -n 1 -o end", "consume t --num=1 --offset=end"},
		{"topics -X user=a consume t -g g", "consume t --config-opt=user=a --group=g"},
		{"topic consume t --partitions 0 -o @-48h:-1h30m", "consume t --offset=@-48h:-1h30m --partition=0"},
		{"topic consume t -o @2026-01-31T12:00:00Z:end", "consume t --offset=@2026-01-31T12:00:00Z:end"},
		{"consume o.* --regex -o @1h", "consume o.* --offset=@1h --regex=true"},
		{"produce t -k 1 -Z", "produce t --key=1 --tombstone=true"},
		{"group reset seek --to 5", "group reset seek --to=5"},
		{"group list --states Stable", "group list --state=Stable"},
		{"group describe g", "group describe g"},
		{"group describe g -s", "group describe g --section=summary"},
		{"group seek g --to start --topics a,b", `group reset g --to=start --topic="a,b"`},
		{"group seek g --to-file f", "group reset g --offsets=f"},
		{"security user list", "user list"},
		{"security acl list --allow-principal a", "acl list --allow=a"},
		{"security acl create --deny-principal a --topic t", "acl create --deny=a --topic=t"},

		// kcat and kcl
		{"consume -b a:1 -t t -o beginning -e", "consume t --brokers=a:1 --exit=true --offset=beginning"},
		{"consume -t t -p 0 -o -5 -c 5", "consume t --num=5 --offset=-5 --partition=0"},
		{"produce -t t -z lz4", "produce t --compression=lz4"},
		{"misc errcode 3", "explain error 3"},

		// kafkactl
		{"get topics -o json", "topic list --format=json"},
		{"get brokers", "broker list"},
		{"get consumer-groups", "group list"},
		{"describe topic t", "topic describe t"},
		{"describe consumer-group g", "group describe g"},
		{"create topic t --replication-factor 3", "topic create t --replicas=3"},
		{"delete topic t", "topic delete t"},
		{"delete consumer-group g", "group delete g"},
		{"consume t --from-beginning --exit", "consume t --exit=true --offset=start"},

		// Kafka
		{"topic list --bootstrap-server a:1", "topic list --bootstrap-server=a:1"},
		{"topic create --topic t --partitions 3 --config a=1,2", `topic create t --partitions=3 --set="a=1,2"`},
		{"topic describe --topic t", "topic describe t"},
		{"produce --broker-list a:1 --topic t", "produce t --brokers=a:1"},
		{"consume --topic t --max-messages 1", "consume t --num=1"},
		{"group describe --group g --members", "group describe g --section=members"},
		{"group reset --group g --to-earliest --topic t", "group reset g --to=start --topic=t"},
		{"group reset g --to-latest --execute", "group reset g --to=end --yes=true"},
		{"group reset g --to-latest --execute=false", "group reset g --to=end"},
		{"group reset g --shift-by -5", "group reset g --shift=-5"},
	} {
		if got, err := interpret(test[0]); got != test[1] || err != nil {
			t.Errorf("troupe %s: got %q, %v, want %q", test[0], got, err, test[1])
		}
	}
}

// These commands have no exact equivalent, so Troupe must not guess.
func TestHabitualCommandsGetHints(t *testing.T) {
	for _, test := range [][2]string{
		{"status", "use `troupe cluster status`"},
		{"cluster info", "use `troupe broker list`"},
		{"cluster config get a", "use `troupe config describe broker all`"},
		{"cluster config set a 1", "use `troupe config alter broker all --set NAME=VALUE`"},
		{"cluster logdirs describe", "use `troupe broker storage`"},
		{"reset offset g --oldest", "use `troupe group reset`"},
		{"alter topic t --partitions 3", "use `troupe topic alter`"},
		{"-L -b a:1", "troupe topic list"},
		{"-C -t t", "troupe consume TOPIC"},
		{"-P -t t", "troupe produce TOPIC"},
		{"consume t -J", "use --format json"},
		{"consume t -K:", "use --format '%k:%v\\n'"},
		{"produce t -K:", "use --format '%k:%v\\n'"},
		{"consume t -q", "omit it"},
		{"consume t -G g", "use --group"},
		{"consume t --tail 5", "use --offset -N --exit"},
		{"consume t --print-keys", "use --format"},
		{"consume t --isolation-level read_committed", "use --read-committed"},
		{"produce t --value v", "as an argument"},
		{"topic delete -t t", "pass it as an argument"},
		{"topic trim-prefix t --offset 5", "use --to"},
		{"topic alter t --add-config a=1,b=2", "use --set"},
		{"topic alter t --partitions 6", "troupe topic add-partitions"},
		{"topic delete t --force", "use --yes"},
		{"group reset g --to-offset 5", "use --to"},
		{"group reset g --to-datetime 2026-01-31T00:00:00.000", "use --to @TIME"},
		{"group reset g --to-earliest --all-topics", "omit it"},
		{"group seek g --to 1769860800", "@2026-01-31T12:00:00Z, or with --to OFFSET"},
		{"group seek g --to 1769860800123", "@1769860800123,"},
		{"group seek g --to 1769860801000000000", "@2026-01-31T12:00:01Z"},
		{"group seek g --to 5", "use `troupe group reset`"},
		{"topic consume t -o @2026-01-31:1h", "write both times as dates"},
		{"topic consume t -o @1769860800000:-1h", "write both times as dates"},
		{"topic consume t -o @-1h:5m", "write both times as dates"},
		{"topic consume t -o @1h", "use `troupe consume`"},
		{"topic consume -r o.*", "match the whole name"},
		{"topic consume --regex o.*", "match the whole name"},
		{"topic consume t -g g -b range", "omit it"},
		{"topic produce t -p 0 -f %p,%v", "omit --partition"},
		{"topic produce t -k 1 -Z", "--key KEY --tombstone"},
		{"topic trim-prefix t -o 5", "use --to"},
		{"topic trim t -o end", "use --to"},
		{"topic trim-prefix --from-file f", "--partition and --to"},
		{"topic list -d", "troupe topic describe"},
		{"topic describe t -s -p", "omit both"},
		{"group offset-delete g -f f", "use --topic"},
		{"group describe -r g.*", "troupe group list"},
		{"group list -s Stable", "use --state"},
		{"group seek g --to end --allow-new-topics", "troupe group reset"},
		{"cluster health -e", "until it exits with 0"},
		{"security user update alice", "troupe user set-password"},
		{"topic alter-config t --append a=1", "NAME+=VALUE"},
		{"security acl create --allow-host a", "use --host"},
		{"security user create alice -p secret", "standard input"},
	} {
		if got, err := interpret(test[0]); err == nil || !strings.Contains(err.Error(), test[1]) {
			t.Errorf("troupe %s: got %q, %v, want an error with %q", test[0], got, err, test[1])
		}
	}
}

func TestFlagAliasConflictsAreRejected(t *testing.T) {
	for line, want := range map[string]string{
		"group reset g --to-earliest --to-latest --execute": "conflicts with --to=start",
		"group reset g --to 5 --to-earliest":                "conflicts with --to=5",
		"group reset g --to 5 --yes=false --execute":        "conflicts with --yes=false",
		"consume t --from-beginning -o end":                 "conflicts with --offset=end",
		"produce a --topic b":                               "combined with arguments",
		"produce -t a -t b":                                 "cannot be repeated",
		"topic create t --replication-factor many":          "invalid argument",
	} {
		if got, err := interpret(line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("troupe %s: got %q, %v, want an error with %q", line, got, err, want)
		}
	}

	// The admin API has no dry run, so it must not ignore the alias either.
	checkLine(t, "topic alter-config t --read-replicas 1 --dry", "cannot be combined with --read-replicas")
}

func TestAliasTargetsExist(t *testing.T) {
	root := rootCommand()
	find := func(name string) *cobra.Command {
		c, _, _ := root.Find(strings.Fields(name))
		if commands.Name(c) != name {
			t.Fatalf("troupe %s does not exist", name)
		}
		return c
	}

	for _, target := range suggest.CommandAliases {
		find(target)
	}
	for name := range suggest.CommandFlagHints {
		find(name)
	}
	for name, aliases := range suggest.FlagAliases {
		for _, a := range aliases {
			if a.Flag != "" && find(name).Flag(a.Flag) == nil {
				t.Errorf("troupe %s has no flag --%s", name, a.Flag)
			}
		}
	}
}
