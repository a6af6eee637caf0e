package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/adminapi"
)

func TestBackupCommands(t *testing.T) {
	b, ca := startSecureBroker(t, "")
	kafka := " -X security.protocol=SASL_SSL -X sasl.mechanism=PLAIN -X user=root -X pass=secret " +
		"-X enable.ssl.certificate.verification=false -b " + b.Addresses().Kafka[1].Advertised
	as := func(user string) string {
		return " --ca " + ca + " --address https://" + user + ":secret@" + b.Addresses().HTTP
	}
	admin := as("root")
	for _, step := range [][2]string{
		{"topic create orders" + kafka, ""},
		{"produce orders hello" + kafka, ""},
		{"backup create --dry-run" + admin, "nothing was changed"},
		{"backup create" + admin, "created point 0000000001-"},
		{"backup list" + admin, "0000000001-"},
		{"backup status" + admin, "(complete, "},
		{"backup verify --format json" + admin, `"action": "verify"`},
		{"topic delete orders --yes" + kafka, ""},
		{"backup restore --topic orders --dry-run --set retention.ms=0" + admin, "older than its retention.ms"},
		{"backup restore --topic orders" + admin, "restored point"},
		{"consume orders --exit" + kafka, "hello"},
	} {
		if out, err := runLine(step[0]); err != nil || !strings.Contains(out, step[1]) {
			t.Fatalf("troupe %s: got %q (%v), want %q", step[0], out, err, step[1])
		}
	}
	list, _ := runLine("backup list" + admin)
	listed := regexp.MustCompile(`\d{4}-\d\d-\d\dT\S+`).FindString(list)
	if out, err := runLine("backup verify --dry-run --before " + listed + admin); err != nil {
		t.Errorf("the listed time %q selects no point: %s (%v)", listed, out, err)
	}
	checkLine(t, "backup list --from-source"+admin, "backup.source.url")
	checkLine(t, "backup restore --topic orders --missing-topics all"+admin, "must be skip or earlier")
	checkLine(t, "backup restore --topic orders"+admin, "already exists")
	checkLine(t, "backup restore --topic orders --as __transaction_state"+admin, "internal topic")
	checkLine(t, "backup restore --topic orders --as x --dry-run --set retention.ms=x"+admin, "retention.ms")
	checkLine(t, "backup cleanup --cluster missing"+admin, "has no cluster")
	checkLine(t, "backup cleanup --cluster missing --dry-run"+as("guest"), "authorization failed")
	checkLine(t, "backup restore --all"+admin, "requires a cluster ID")
	checkLine(t, "backup restore --topic orders --as x --point="+admin, "--point must not be empty")
	checkLine(t, "backup verify --before yesterday"+admin, "invalid time")
	checkLine(t, "backup verify --before 2001-02-03"+admin, "a time before 2001-02-03T00:00:00Z")
	expired := "backup restore --topic orders --as expired --set retention.ms=0" + admin
	checkLine(t, expired, "add --accept-data-loss")
	if out, err := runLine(expired + " --accept-data-loss"); err != nil {
		t.Errorf("restore with accepted loss: got %q (%v)", out, err)
	}
	checkLine(t, "backup delete --yes"+admin, "exactly one way")
	checkLine(t, "backup delete --all --yes"+admin, "--accept-data-loss")
	if out, err := runLine("backup delete --all --accept-data-loss" + admin); err != nil ||
		!strings.Contains(out, `last copy of topic "orders"`) || !strings.Contains(out, "deleted restore points: 1") {
		t.Errorf("backup delete: got %q (%v)", out, err)
	}
	checkLine(t, "backup status"+admin, "has no restore point")
	for _, command := range []string{"delete --all", "list", "create", "verify", "restore --topic orders --as x"} {
		checkLine(t, "backup "+command+as("guest"), "authorization failed")
	}
}

func TestBackupFailsOnTruncatedResponseOrProblems(t *testing.T) {
	p := &cli.Printer{Out: io.Discard}
	if _, err := followBackup(p, io.NopCloser(strings.NewReader(`{"progress":{}}`))); err == nil {
		t.Error("a response without a report was accepted")
	}
	corrupt := adminapi.BackupEvent{Report: &adminapi.BackupReport{Problems: []string{"x"}}}
	if printBackupResult(p, corrupt, "verified") == nil {
		t.Error("a corrupt object did not fail the command")
	}
}

func TestBackupReportsPartialPoint(t *testing.T) {
	var out strings.Builder
	c := new(cobra.Command)
	c.SetOut(&out)
	c.SetErr(&out)
	p := cli.NewPrinter(c, "text")
	point := adminapi.RestorePoint{ID: "p", Partial: true}
	omitted := []adminapi.OmittedTopic{{Name: "t", Reason: "no leader"}}
	list := adminapi.BackupList{Status: &adminapi.BackupStatus{Latest: point, Omitted: omitted}}
	created := adminapi.BackupEvent{Report: &adminapi.BackupReport{Point: point, Omitted: omitted}}
	if printBackupStatus(p, list) == nil {
		t.Error("a partial point did not fail the status command")
	}
	err := errors.Join(printBackupList(p, list), printBackupResult(p, created, "created"))
	if got := out.String(); err != nil || strings.Count(got, `"t": no leader`) != 3 ||
		!strings.Contains(got, "created PARTIAL point") {
		t.Errorf("got output %q (%v)", got, err)
	}
}

func TestBackupStatusUsesFormerOwnerIDs(t *testing.T) {
	points := []adminapi.RestorePoint{
		{ClusterID: "other", Sequence: 9}, {ClusterID: "second", Sequence: 2}, {ClusterID: "first", Sequence: 5},
		{ClusterID: "current", Sequence: 1},
	}
	for i, want := range []string{"", "second", "second", "current"} {
		var s adminapi.BackupStatus
		updateLatestPoint(&s, adminapi.BackupList{
			ClusterID: "current", FormerOwnerIDs: []string{"first", "second"}, Points: points[:i+1],
		})
		if s.Latest.ClusterID != want {
			t.Errorf("%d points: got %+v, want a point of %q", i+1, s.Latest, want)
		}
	}
}

func TestBackupCreateFailsForPartialPointByDefault(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		failure := ifElse(r.FormValue("require-complete") != "false", "the point is partial", "")
		fmt.Fprintf(w, `{"report":{"point":{"id":"p","partial":true}},"error":%q}`, failure)
	}))
	defer node.Close()

	create := "backup create --address " + node.URL
	checkLine(t, create, "the point is partial")
	checkLine(t, create+" --require-complete", "the point is partial")
	checkLine(t, create+" --require-complete=false", "")
}

func TestBackupDeleteRejectsFutureTime(t *testing.T) {
	checkLine(t, "backup delete --before 2199-01-01 --yes --address "+serveRoutes(t, nil), "future time")
}
