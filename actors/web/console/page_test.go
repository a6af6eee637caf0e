package console

import (
	"fmt"
	"html/template"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/web/internal/templatetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// pageBodies maps each template name to a value of its pageData.Body type.
var pageBodies = map[string]any{
	"access": &accessView{}, "cluster": &clusterView{}, "error": "", "group": &groupView{}, "groups": &groupsView{},
	"delete-records": &deleteRecordsView{},
	"dead-letters":   &deadLettersView{}, "message": &messageView{}, "messages": &messagesView{},
	"events": &eventsView{}, "form": &adminForm{}, "mirrors": &mirrorsView{},
	"dashboard":   &dashboardView{},
	"backups":     &backupsView{},
	"new-message": produceForm{},
	"new-topic":   newTopicForm{}, "node": &nodeView{}, "partition": &partitionView{}, "quotas": &quotasView{},
	"clients": &clientsView{},
	"redrive": &redriveView{}, "redrive-job": &redriveJobView{}, "reset": &resetView{}, "topic": &topicView{},
	"schemas": schemasView{}, "subject": subjectView{}, "check-schema": subjectView{},
	"topics": &topicsView{}, "transactions": &transactionsView{},
	"traces": &tracesView{}, "trace": &traceView{},
	"resend": &resendView{},
}

// parsePages returns the templates of all pages by name.
func parsePages() map[string]*template.Template {
	names, err := files.ReadDir("pages")
	if err != nil {
		panic(err)
	}

	all := map[string]*template.Template{}
	for _, f := range names {
		name, isPage := strings.CutSuffix(f.Name(), ".html")
		if isPage && name != "layout" && name != "partials" {
			all[name] = pageTemplate(name, Path)
		}
	}
	return all
}

// Every template branch type-checks, including branches that other tests do not execute.
func TestTemplatesTypeCheck(t *testing.T) {
	functions := rootURL(Path).templateFuncs()
	maps.Copy(functions, templateFuncs)

	for name, page := range parsePages() {
		body, known := pageBodies[name]
		if !known {
			t.Errorf("template %s is missing from pageBodies", name)
		}
		if err := (templatetest.Page{
			Template:  page,
			Functions: functions,
			Data:      reflect.TypeFor[*pageData](),
			Any:       reflect.TypeOf(body),
		}).Check(); err != nil {
			t.Errorf("%s:\n%v", name, err)
		}
	}
}

func TestResetPreviewCells(t *testing.T) {
	view := &resetView{group: &group{}, Rows: adminclient.ResetPlan{
		{Target: adminclient.Target{Offset: 7}, Committed: new(int64(1234))},
		{Target: adminclient.Target{Offset: 5000}, Committed: new(int64(0))},
		{Target: adminclient.Target{Offset: 0}},
	}}
	var page strings.Builder
	if err := pageTemplate("reset", Path).Execute(&page, &pageData{Body: view}); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, cell := range regexp.MustCompile(`<td class="n">([^<]*)`).FindAllStringSubmatch(page.String(), -1) {
		got = append(got, cell[1])
	}
	if want := []string{"1\u202f234", "7", "0", "5\u202f000", "–", "0"}; !slices.Equal(got, want) {
		t.Errorf("got committed and new offsets %q, want %q", got, want)
	}
}

func TestUndescribedGroupHasUnknownMembers(t *testing.T) {
	for _, describeErr := range []error{nil, errNoGroup} {
		g := &group{Group: adminclient.Group{Err: describeErr}, Lag: -1, Deleted: -1}
		detail := &groupView{group: g, Rows: make([]adminclient.PartitionLag, 1)}
		for _, c := range []struct {
			template  string
			body      any
			noMembers string
		}{
			{"groups", &groupsView{Rows: []*group{g}}, `<td class="n">0`},
			{"group", detail, "members</dt><dd>0"},
			{"group", detail, "unassigned"},
			{"group", detail, "None."},
		} {
			var page strings.Builder
			if err := pageTemplate(c.template, Path).Execute(&page, &pageData{Body: c.body}); err != nil {
				t.Fatal(err)
			}
			if got := strings.Contains(page.String(), c.noMembers); got != (describeErr == nil) {
				t.Errorf("%s with error %v: page contains %q = %t", c.template, describeErr, c.noMembers, got)
			}
		}
	}
}

func TestOutageErrorsNameRemedy(t *testing.T) {
	for _, err := range []*kerr.Error{kerr.CoordinatorNotAvailable, kerr.LeaderNotAvailable} {
		got := formatError(fmt.Errorf("describe: %w", err))
		if !strings.HasPrefix(got, err.Message+": ") || !strings.Contains(got, "Cluster page") {
			t.Errorf("got %q, want the code and a reference to the Cluster page", got)
		}
	}
}

func TestProtectionErrorNamesForm(t *testing.T) {
	rejection := configdef.DeletionProtectedError("orders")
	got := formatError(withBrokerMessage(kerr.PolicyViolation, rejection.Detail))
	if strings.Contains(got, "--yes") || !strings.Contains(got, "under Edit settings") {
		t.Errorf("got %q, want the form instead of a command", got)
	}
}
