package console

import (
	"reflect"
	"testing"

	"github.com/troupe-mq/troupe/actors/web/internal/templatetest"
)

// pageBodies maps each template name to a value of its pageData.Body type.
var pageBodies = map[string]any{
	"access": &accessView{}, "cluster": &clusterView{}, "error": "", "group": &groupView{}, "groups": &groupsView{},
	"dead-letters": &deadLettersView{}, "message": &messageView{}, "messages": &messagesView{},
	"events": &eventsView{}, "form": &adminForm{}, "mirrors": &mirrorsView{},
	"backups":     &backupsView{},
	"new-message": produceForm{},
	"new-topic":   newTopicForm{}, "node": &nodeView{}, "partition": &partitionView{}, "quotas": &quotasView{},
	"redrive": &redriveView{}, "redrive-job": &redriveJobView{}, "reset": &resetView{}, "topic": &topicView{},
	"schemas": schemasView{}, "subject": subjectView{}, "check-schema": subjectView{},
	"topics": &topicsView{}, "transactions": &transactionsView{},
}

// Every template branch type-checks, including branches that other tests do not execute.
func TestTemplatesTypeCheck(t *testing.T) {
	for name, page := range parsePages() {
		body, known := pageBodies[name]
		if !known {
			t.Errorf("template %s is missing from pageBodies", name)
		}
		if err := (templatetest.Page{
			Template:  page,
			Functions: templateFuncs,
			Data:      reflect.TypeFor[*pageData](),
			Any:       reflect.TypeOf(body),
		}).Check(); err != nil {
			t.Errorf("%s:\n%v", name, err)
		}
	}
}
