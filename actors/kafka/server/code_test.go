package server

import (
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCodeOf(t *testing.T) {
	produce := kmsg.NewPtrProduceResponse()
	produce.Topics = []kmsg.ProduceResponseTopic{{Partitions: []kmsg.ProduceResponseTopicPartition{{}, {ErrorCode: 6}, {ErrorCode: 7}}}}
	fetch := kmsg.NewPtrFetchResponse()
	fetch.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: 1}}}}
	session := kmsg.NewPtrFetchResponse()
	session.ErrorCode = 70
	create := kmsg.NewPtrCreateTopicsResponse()
	create.Topics = []kmsg.CreateTopicsResponseTopic{{}, {ErrorCode: 36}}
	metadata := kmsg.NewPtrMetadataResponse()
	metadata.Topics = []kmsg.MetadataResponseTopic{{Partitions: []kmsg.MetadataResponseTopicPartition{{ErrorCode: 5}}}}
	share := kmsg.NewPtrShareFetchResponse()
	share.Topics = []kmsg.ShareFetchResponseTopic{{Partitions: []kmsg.ShareFetchResponseTopicPartition{{}, {AcknowledgeErrorCode: 121}}}}
	described := kmsg.NewPtrCreateTopicsResponse()
	described.Topics = []kmsg.CreateTopicsResponseTopic{{ConfigErrorCode: 29}}
	heartbeat := kmsg.NewPtrHeartbeatResponse()
	heartbeat.ErrorCode = 27
	for _, c := range []struct {
		name     string
		response kmsg.Response
		want     int16
	}{
		{"produce, the first of several", produce, 6}, {"produce without", kmsg.NewPtrProduceResponse(), 0},
		{"a fetched partition", fetch, 1}, {"a fetch session", session, 70},
		{"a topic in a list", create, 36}, {"a partition of a topic", metadata, 5}, {"the answer's own", heartbeat, 27},
		{"acknowledgements that are refused", share, 121}, {"a topic that is made, and whose settings are not shown", described, 0},
		{"none at all", kmsg.NewPtrListGroupsResponse(), 0},
	} {
		for range 2 { // the second time the plan is known
			if got := firstErrorCode(c.response); got != c.want {
				t.Errorf("%s: %d, want %d", c.name, got, c.want)
			}
		}
	}
}

// Whoever adds a code with a name of its own to an answer is asked whether it is one for what the
// client wanted.
func TestNoCodeIsOverlooked(t *testing.T) {
	apart := map[string]bool{"ConfigErrorCode": true}
	var look func(t reflect.Type, seen func(name string))
	look = func(t reflect.Type, seen func(string)) {
		for i := range t.NumField() {
			f := t.Field(i)
			seen(f.Name)
			if f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct {
				look(f.Type.Elem(), seen)
			}
		}
	}
	found := 0
	for key := range int16(kmsg.MaxKey) + 1 {
		request := kmsg.RequestForKey(key)
		if request == nil {
			continue
		}
		response := request.ResponseKind()
		look(reflect.TypeOf(response).Elem(), func(name string) {
			if !strings.HasSuffix(name, "ErrorCode") {
				return
			}
			if found++; errorCodeFields[name] == apart[name] {
				t.Errorf("%T has a %s: is it a code for what was asked (codes), or none (apart)?", response, name)
			}
		})
	}
	if found < 100 {
		t.Errorf("only %d codes are found", found)
	}
}
