package console

import (
	"net/http/httptest"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
)

func TestRecordFilterByHeaderAndField(t *testing.T) {
	record := batch.Record{
		Value:   []byte(`{"id": 9007199254740993, "user": {"name": "a\u0062", "age": null}}`),
		Headers: []batch.Header{{Key: "source", Value: []byte("web")}},
	}
	for query, want := range map[string]bool{
		"header=source": true, "header=source=web": true, "header=source=": false, "header=web": false,
		"field=id=9007199254740993": true, "field=id=9007199254740992": false, "field=id.x": false,
		"field=user.name=ab": true, "field=user.age": true, "field=user.age=": false, "field=name": false,
		"field=id&header=other": false,
	} {
		q := parseMessageQuery(httptest.NewRequest("GET", "/?"+query, nil))
		if got := q.recordFilter()(record); got != want {
			t.Errorf("%s: got %v, want %v", query, got, want)
		}
	}
}
