package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

const sampleRelease = "0123456789abcdef0123456789abcdef01234567"

// sampleFiles is a small repository with one example of everything that the checks read.
var sampleFiles = map[string]string{
	"CHANGELOG.md": "# Changelog\n\n### Before you upgrade from 012345678\n\nSTEPS\n\n### Before you upgrade from fedcba987\n\nOLD STEPS\n",

	"actors/node/testdata/messages/ping.json": `{"A":1}`,
	"e2e/testdata/upgrade/0.1.0.tar.gz":       "archive",
	"raft/testdata/scripts/election":          "script",
	"storage/wal/codec_test.go": `package wal
		const golden = "\x01\x05"
		func TestGoldenBytes(t *testing.T) { check(t, "0a0b" + "0c0d0e", "message") }
		func TestChecksum(t *testing.T) { check(t, "11223344") }`,

	"raft/partition/entry.go": `package partition
		const (
			KindRecords = 1
			maxKind = KindRecords
			RemoteAdd RemoteOp = 1
			remoteSection = 2
			// NEW CONSTANT
		)`,
	"raft/metadata/command.go": `package metadata
		type Command struct {
			CreateTopic *CreateTopic ~json:"CreateTopic,omitempty"~
			// NEW COMMAND
		}`,
	"raft/metadata/features.go": `package metadata
		const LevelReleased = 2
		// NEW LEVEL
		func hasReleased(level int) bool { return level >= LevelReleased }`,

	"docs/reference/cli.md": `
## Shared flags
  -y, --yes   apply the changes
### ~troupe topic~
      --profile string   connection profile
#### ~troupe topic move~
      --cancel         cancel moves
  -r, --replicas int   replication factor
[Shared flags](#shared-flags): ~--dry-run~, ~-y/--yes~
`,
	"docs/reference/configuration.md": `
## Kafka
| ~compression.type~ | broker |
## Topics
| ~compression.type~ | topic |
`,
	"docs/reference/kafka-settings.md": `
## Group settings
| ~share.isolation.level~ | implemented | yes |
| ~group.threads~ | not applicable | no |
| ~group.size~, ~group.timeout~ | not applicable | yes |
| ~group.plugin~ | rejected | no |
`,
	"docs/reference/metrics.md": "| ~troupe_lag~ | ~troupe.lag~ | gauge | s | ~topic~, ~group~ | Lag. |\n",
	"docs/reference/openapi.yaml": `
paths:
  /admin/status:
    get:
      parameters: [{name: wait}]
      requestBody: {content: {application/json: {schema: {properties: {filter: {}}}}}}
      responses:
        "200": {content: {application/json: {schema: {$ref: "#/components/schemas/Status"}}}}
components:
  schemas:
    Status: {properties: {nodes: {items: {anyOf: [{$ref: "#/components/schemas/Node"}]}}}}
    Node: {properties: {rack: {}, leader: {$ref: "#/components/schemas/Node"}}}
`,
	"deploy/helm/troupe/values.schema.json": `{
		"definitions": {"secret": {"properties": {"secretName": {}}}},
		"properties": {"tls": {"$ref": "#/definitions/secret"}}}`,
	"cmd/troupe/topic.go": `package main
		type topicRow struct { Name string ~json:"name"~; Size int ~json:"size,omitempty"~ }
		type groupRow struct { Group string ~json:"name"~ }`,
	"actors/client/request.go": `package client; var _ struct { ID int ~json:"id"~ }`,
	"actors/web/verify.go":     `package web; type result struct { OK bool ~json:"ok"~ }`,
	"e2e/troupetest/cluster.go": `package troupetest
		const DefaultNodes = 3
		type Cluster struct { Brokers []string; nodes int }
		func Start() { var Local int }
		func (c *Cluster) Kill() {}
		func (w *waiter) Wait() {}`,
}

// sampleTree returns sampleFiles with pairs of old and new text replaced, in paths and contents. A
// tilde represents a backquote.
func sampleTree(replacements ...string) fstest.MapFS {
	replacer := strings.NewReplacer(replacements...)
	tree := fstest.MapFS{}
	for name, text := range sampleFiles {
		text = strings.ReplaceAll(replacer.Replace(text), "~", "`")
		tree[replacer.Replace(name)] = &fstest.MapFile{Data: []byte(text)}
	}
	return tree
}

// edit is a change to sampleFiles, and a part of the only problem that it must cause, if any.
type edit struct {
	name         string
	replacements []string
	problem      string
}

func testEdits(t *testing.T, check func(comparison) ([]string, error), edits []edit) {
	for _, e := range edits {
		t.Run(e.name, func(t *testing.T) {
			problems, err := check(comparison{sampleRelease, sampleTree(), sampleTree(e.replacements...)})
			if err != nil {
				t.Fatal(err)
			}

			want := strings.ReplaceAll(e.problem, "~", "`")
			if want == "" && len(problems) > 0 {
				t.Errorf("got problems %q, want none", problems)
			} else if want != "" && (len(problems) != 1 || !strings.Contains(problems[0], want)) {
				t.Errorf("got problems %q, want one with %q", problems, want)
			}
		})
	}
}

func TestReleasedGoldensMustNotChange(t *testing.T) {
	testEdits(t, comparison.checkGoldens, []edit{
		{"unchanged", nil, ""},
		{"extended file", []string{`{"A":1}`, `{"A":1,"B":2}`}, "git checkout 012345678 -- actors/node/testdata/"},
		{"renamed file", []string{"ping.json", "pong.json"}, "ping.json was changed or removed"},
		{"recorded fixture", []string{"archive", "other"}, "0.1.0.tar.gz was changed"},
		{"hexadecimal value", []string{"0c0d0e", "0c0d0f"}, `codec_test.go: the golden value "0a0b0c0d0e"`},
		{"golden constant", []string{`\x05`, `\x06`}, `golden value "\x01\x05"`},
		{"rewrapped value", []string{`"0a0b" + "0c0d0e"`, `"0a" + "0b0c" + "0d0e"`}, ""},
		{"moved value", []string{"codec_test.go", "golden_test.go"}, ""},
		{"other test data", []string{"script", "other", "11223344", "55667788", `"message"`, `"text"`}, ""},
	})
}

func TestNewFormatsNeedNewLevel(t *testing.T) {
	const (
		constant, command, level = "// NEW CONSTANT", "// NEW COMMAND", "// NEW LEVEL"

		gatedKind    = "KindNew = 2 // has news. Requires metadata.LevelNew."
		checkedLevel = "const LevelNew = 3\nfunc hasNew(level int) bool { return level >= LevelNew }"
	)
	testEdits(t, comparison.checkGates, []edit{
		{"unchanged", nil, ""},
		{"renamed constant", []string{"KindRecords", "KindBatches"}, ""},
		{"entry kind", []string{constant, "KindNew = 2"}, "partition entry kind KindNew would stop"},
		{"computed entry kind", []string{constant, "KindNew = KindRecords + 1"}, "names no feature level"},
		{"section", []string{constant, "newSection = 1"}, "snapshot section newSection"},
		{"remote operation", []string{constant, "RemoteNew RemoteOp = 2"}, "remote log operation RemoteNew"},
		{"command", []string{command, `New *New ~json:"New"~`}, "metadata command New"},
		{"command without tag", []string{command, "New *New"}, "metadata command New"},
		{"field of all commands", []string{command, `Caller string ~json:"Caller"~`}, ""},
		{"undeclared level", []string{constant, gatedKind}, "LevelNew is not an integer constant"},
		{"unchecked level", []string{constant, gatedKind, level, "const LevelNew = 3"}, "no code checks LevelNew"},
		{"released level", []string{constant, "KindNew = 2 // Requires LevelReleased."}, "already supports"},
		{"gated entry kind", []string{constant, gatedKind, level, checkedLevel}, ""},
		{"gated command", []string{command, "// Requires LevelNew.\nNew *New", level, checkedLevel}, ""},
	})
}

func TestRemovedNamesAreReported(t *testing.T) {
	const topicRow = `type topicRow struct { Name string ~json:"name"~; `
	testEdits(t, comparison.checkNames, []edit{
		{"unchanged", nil, ""},
		{"command", []string{"topic move", "topic shift"}, "command ~troupe topic move~ was removed"},
		{"parent command", []string{"troupe topic", "troupe log"}, "command ~troupe topic~ was removed"},
		{"flag", []string{"-r, --replicas", "    --copies"}, "flag ~--replicas~ of ~troupe topic move~"},
		{"shorthand", []string{"-r, ", "    "}, "flag ~-r~ of"},
		{"shared flag", []string{", ~-y/--yes~", ""}, "flag ~--yes~ of ~troupe topic move~"},
		{"shared shorthand", []string{"-y/", ""}, "flag ~-y~ of ~troupe topic move~"},
		{"flag became shared", []string{"--cancel", "--other", "~--dry-run~", "~--cancel~, ~--dry-run~"}, ""},
		{"flag is no longer shared", []string{"  -y, --yes", "", ", ~-y/--yes~", "\n  -y, --yes"}, ""},
		{"inherited flag", []string{"--profile", "--context"}, "flag ~--profile~ of ~troupe topic~ was"},
		{"flag moved to parent", []string{"--cancel", "--other", "profile\n", "\n      --cancel\n"}, ""},
		{"topic setting", []string{"| ~compression.type~ | topic |", ""}, "topic setting ~compression.type~"},
		{"ignored setting", []string{"| implemented", "| not applicable"}, "group setting ~share.isolation.level~"},
		{"setting in a list", []string{", ~group.timeout~", ""}, "group setting ~group.timeout~"},
		{"rejected setting", []string{"not applicable | no", "rejected"}, "accepted group setting ~group.threads~"},
		{"implemented setting", []string{"| not applicable", "| implemented", "group.plugin", "other"}, ""},
		{"metric", []string{"troupe_lag", "troupe_delay", "troupe.lag", "troupe.delay"}, "metric ~troupe_lag~"},
		{"OTLP metric", []string{"troupe.lag", "troupe.delay"}, "OTLP metric ~troupe.lag~"},
		{"label", []string{", ~group~", ""}, "label ~group~ of ~troupe_lag~"},
		{"endpoint", []string{"get:", "post:"}, "admin endpoint ~GET /admin/status~"},
		{"parameter", []string{"name: wait", "name: block"}, "parameter ~wait~ of ~GET /admin/status~"},
		{"request field", []string{"filter:", "query:"}, "request field ~filter~"},
		{"response field", []string{"rack:", "zone:"}, "response field ~nodes.rack~"},
		{"response object", []string{"nodes:", "brokers:"}, "response field ~nodes~ of"},
		{"renamed schema", []string{"schemas/Node", "schemas/Broker", "Node:", "Broker:"}, ""},
		{"Helm value", []string{"secretName", "name"}, "Helm value ~tls.secretName~"},
		{"JSON field", []string{"size,", "bytes,"}, "JSON field ~size~"},
		{"JSON field of one type", []string{topicRow, "type topicRow struct {"}, "(cmd/troupe.topicRow) ~name~"},
		{"renamed type", []string{"topicRow", "topicLine"}, ""},
		{"embedded JSON field", []string{topicRow, "type topicRow struct { groupRow; "}, ""},
		{"function", []string{"Start", "Run"}, "~troupetest.Start~"},
		{"constant", []string{"DefaultNodes", "defaultNodes"}, "~troupetest.DefaultNodes~"},
		{"type", []string{"Cluster", "Fleet"}, "~troupetest.Cluster~ was"},
		{"method", []string{"Kill", "Crash"}, "~troupetest.Cluster.Kill~"},
		{"field", []string{"Brokers", "Addresses"}, "~troupetest.Cluster.Brokers~"},
		{"private Go names", []string{"nodes int", "", "Local", "Other", "Wait()", "Await()"}, ""},
	})
}

func TestUpgradeStepPermitsRemoval(t *testing.T) {
	const step, removed = "- ~troupe topic\n  move~ has no ~--cancel~.", "add a list item"
	removal := func(placeholder, steps string) []string { return []string{"--cancel", "--abort", placeholder, steps} }

	testEdits(t, comparison.checkNames, []edit{
		{"wrapped step", removal("\nSTEPS", "\n"+step), ""},
		{"numbered step", removal("\nSTEPS", "\n1. Stop.\n2. Remove ~--cancel~ from ~troupe topic move~."), ""},
		{"other release", removal("OLD STEPS", step), removed},
		{"other command", removal("\nSTEPS", "\n- ~troupe topic move~ works.\n- ~drain~ lost ~--cancel~."), removed},
		{"longer name", removal("\nSTEPS", "\n- ~troupe topic move~ has no ~--cancel-all~."), removed},
	})
}

func TestUnreadableSourcesAreErrors(t *testing.T) {
	c := comparison{sampleRelease, sampleTree("| ~troupe_lag", "* troupe_lag", "Section", "Part"), sampleTree()}
	if _, err := c.checkNames(); err == nil || !strings.Contains(err.Error(), "metrics.md") {
		t.Errorf("got error %v, want one about metrics.md", err)
	}
	if _, err := c.checkGates(); err == nil || !strings.Contains(err.Error(), snapshotSection) {
		t.Errorf("got error %v, want one about snapshot sections", err)
	}
}

// The readers must understand today's files, which the next release will be compared with.
func TestReadersUnderstandRepository(t *testing.T) {
	repository := os.DirFS("../../..")
	names, err := readNames(repository)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range []publicName{
		{"flag", "troupe server", "--check-config"},
		{"flag", "troupe topic move", "-r"},
		{"flag", "troupe topic delete", "--yes"},
		{"broker setting", "", "node.id"},
		{"topic setting", "", "retention.ms"},
		{"group setting", "", "consumer.session.timeout.ms"},
		{"label", "troupe_cluster_problems", "kind"},
		{"parameter", "GET /admin/can-restart", "node"},
		{"response field", "GET /admin/status", "nodes.disk_free_bytes"},
		{"Helm value", "", "image.tag"},
		{"Go name", "", "troupetest.Cluster.Broker"},
	} {
		if names.lacks(n) {
			t.Errorf("did not find %q", n)
		}
	}

	if _, err := readFormats(repository); err != nil {
		t.Error(err)
	}
}
