//go:build clients

package clients

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the table of clients into docs/reference/compatibility.md")

// deed is what a test has clients do, in the document's words.
type deed struct {
	what string
	by   []*pinned
}

func does(what string, by ...*pinned) deed { return deed{what, by} }

// byThemselves are the tests that have no table of clients.
var byThemselves = map[string]deed{
	"TestClientMetrics":                    does("client metrics", byJava, byTools),
	"TestDevSecure":                        does("writes and reads with what `troupe dev --secure` prints and writes", byKcat, byTools),
	"TestFranzGoItself":                    does("its own `TestTxnEtl`", byFranz),
	"TestKafkaTransactions":                does("`kafka-transactions.sh` finds and ends transactions", byTools),
	"TestKgo":                              does("its own tests, of groups and share groups too", byFranz),
	"TestKgoLogsIn":                        does("its own tests of SCRAM", byFranz),
	"TestLibrdkafkaItself":                 does("some of its own tests: of rights, logins and administration", byLibrdkafka),
	"TestMessageCopierOfOlderTransactions": does("that copier with transactions as before KIP-890", byTools),
	"TestMirrorMaker":                      does("copies topics, their settings, offsets of groups and ACLs from Kafka "+mirroredKafka+" while producers write", byMirrorMaker),
	"TestOperatorsTools":                   does("operating a cluster of four", byTools),
	"TestReadersForKafkasTools":            does("a topic with a read-only replica", byTools),
	"TestTenRecordsOfKafkaPython":          does("what it writes is on every replica", byKafkaPython),
}

// notByThemselves have tables, or are not about clients: the examples are in testing.md.
var notByThemselves = []string{"TestClients", "TestLogins", "TestScenarios", "TestExamples", "TestTheClientsAreDocumented"}

// docs/reference/compatibility.md has the clients as the tests have them; -update writes it.
func TestTheClientsAreDocumented(t *testing.T) {
	const file, begin, end = "../../docs/reference/compatibility.md", "<!-- the clients of e2e/clients, written by its tests -->\n", "<!-- end -->\n"
	told := slices.Sorted(slices.Values(slices.AppendSeq(slices.Clone(notByThemselves), maps.Keys(byThemselves))))
	if there := testsHere(t); !slices.Equal(told, there) {
		t.Fatalf("the tests are\n%v\nand documented_test.go knows of\n%v", there, told)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, found := strings.Cut(string(text), begin)
	said, after, ended := strings.Cut(rest, end)
	if !found || !ended {
		t.Fatalf("%s has no place for the table: %q, %q", file, begin, end)
	}
	want := documented(t)
	if *update {
		if err := os.WriteFile(file, []byte(before+begin+want+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if said != want {
		t.Errorf("%s says otherwise than the tests. Run those of the clients that differ, and if they pass: go test -tags clients ./e2e/clients -run %s -update\n%s", file, t.Name(), want)
	}
}

// testsHere are the names of the tests of this package, in order.
func testsHere(t *testing.T) (names []string) {
	t.Helper()
	files, err := filepath.Glob("*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	declared := regexp.MustCompile(`(?m)^func (Test\w+)\(t `)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range declared.FindAllStringSubmatch(string(text), -1) {
			names = append(names, found[1])
		}
	}
	slices.Sort(names)
	return names
}

// documented are the clients and the scenarios in Markdown.
func documented(t *testing.T) string {
	t.Helper()
	deeds := deedsByClient()
	text := "| client | version | what it does |\n|---|---|---|\n"
	for _, p := range everyPinned {
		if len(deeds[p]) == 0 {
			t.Fatalf("no test runs %s: take it out of everyPinned", p.name)
		}
		text += fmt.Sprintf("| %s | %s | %s |\n", p.name, p.version(t), strings.Join(deeds[p], "; "))
		delete(deeds, p)
	}
	for p := range deeds {
		t.Fatalf("a test runs %s: put it into everyPinned", p.name)
	}
	var names []string
	for _, s := range scenarios {
		names = append(names, s.name)
	}
	return text + fmt.Sprintf("\n*The scenarios*, each with three brokers. While it writes: %s. While it reads: %s. While it is in transactions: %s.\n",
		strings.Join(names, "; "), readersScenario, transactionsScenario)
}

// deedsByClient is what the tests have each client do, and which test.
func deedsByClient() map[*pinned][]string {
	all := map[*pinned][]string{}
	add := func(test string, d deed) {
		for _, p := range d.by {
			all[p] = append(all[p], fmt.Sprintf("%s (`%s`)", d.what, test))
		}
	}
	for _, one := range inTurn {
		add(one.name, one.deed)
	}
	for _, one := range loggingIn {
		what := "logins"
		if one.tokens {
			what += ", by a delegation token too"
		}
		add("TestLogins/"+one.name, does(what, one.by))
	}
	for _, one := range inScenarios {
		add("TestScenarios/"+one.name, does("the scenarios", one.by))
	}
	for _, name := range slices.Sorted(maps.Keys(byThemselves)) {
		add(name, byThemselves[name])
	}
	return all
}
