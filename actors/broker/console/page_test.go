package console

import (
	"reflect"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker/internal/templatetest"
)

// bodies are what the views of pages hold.
var bodies = map[string]any{
	"access": &accessView{}, "cluster": &clusterView{}, "error": "", "group": &groupView{}, "groups": &groupsView{},
	"letters": &deadLettersView{}, "message": &messageView{}, "messages": &messagesView{}, "new-message": produceForm{},
	"new-topic": newTopic{}, "node": &nodeView{}, "partition": &partitionView{}, "quotas": &quotasView{},
	"redrive": &redriveView{}, "redriving": &redrivingView{}, "reset": &resetView{}, "topic": &topicView{},
	"topics": &topicsView{}, "transactions": &transactionsView{},
}

// No page fails on a branch that tests do not take.
func TestPagesFitWhatFillsThem(t *testing.T) {
	for name, page := range parsePages() {
		body, known := bodies[name]
		if !known {
			t.Errorf("%s: say in bodies what fills it", name)
		}
		if err := (templatetest.Page{Template: page, Functions: functions, Data: reflect.TypeFor[*pageData](), Any: reflect.TypeOf(body)}).Check(); err != nil {
			t.Errorf("%s:\n%v", name, err)
		}
	}
}
