package server

import (
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFirstErrorCode(t *testing.T) {
	produce := kmsg.NewPtrProduceResponse()
	produce.Topics = []kmsg.ProduceResponseTopic{
		{Partitions: []kmsg.ProduceResponseTopicPartition{{}, {ErrorCode: 6}, {ErrorCode: 7}}},
	}
	fetch := kmsg.NewPtrFetchResponse()
	fetch.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: 1}}}}
	session := kmsg.NewPtrFetchResponse()
	session.ErrorCode = 70
	create := kmsg.NewPtrCreateTopicsResponse()
	create.Topics = []kmsg.CreateTopicsResponseTopic{{}, {ErrorCode: 36}}
	metadata := kmsg.NewPtrMetadataResponse()
	metadata.Topics = []kmsg.MetadataResponseTopic{{Partitions: []kmsg.MetadataResponseTopicPartition{{ErrorCode: 5}}}}
	share := kmsg.NewPtrShareFetchResponse()
	share.Topics = []kmsg.ShareFetchResponseTopic{
		{Partitions: []kmsg.ShareFetchResponseTopicPartition{{}, {AcknowledgeErrorCode: 121}}},
	}
	described := kmsg.NewPtrCreateTopicsResponse()
	described.Topics = []kmsg.CreateTopicsResponseTopic{{ConfigErrorCode: 29}}
	heartbeat := kmsg.NewPtrHeartbeatResponse()
	heartbeat.ErrorCode = 27
	for _, c := range []struct {
		name     string
		response kmsg.Response
		want     int16
	}{
		{"first of several produce errors", produce, 6}, {"produce without errors", kmsg.NewPtrProduceResponse(), 0},
		{"fetch partition error", fetch, 1}, {"fetch session error", session, 70},
		{"topic-level error", create, 36}, {"partition-level error", metadata, 5}, {"top-level code", heartbeat, 27},
		{"rejected acknowledgements", share, 121}, {"created topic with config error", described, 0},
		{"no error", kmsg.NewPtrListGroupsResponse(), 0},
	} {
		for range 2 { // the second run uses the cached layout
			if got := firstErrorCode(c.response); got != c.want {
				t.Errorf("%s: got %d, want %d", c.name, got, c.want)
			}
		}
	}
}

// Every error code field in kmsg must be either counted or explicitly ignored.
func TestErrorCodeFieldsAllClassified(t *testing.T) {
	ignored := map[string]bool{"ConfigErrorCode": true}
	var walk func(t reflect.Type, visit func(name string))
	walk = func(t reflect.Type, visit func(string)) {
		for i := range t.NumField() {
			f := t.Field(i)
			visit(f.Name)
			if f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct {
				walk(f.Type.Elem(), visit)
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
		walk(reflect.TypeOf(response).Elem(), func(name string) {
			if !strings.HasSuffix(name, "ErrorCode") {
				return
			}
			if found++; errorCodeFields[name] == ignored[name] {
				t.Errorf("%T.%s must be in exactly one of errorCodeFields and ignored", response, name)
			}
		})
	}
	if found < 100 {
		t.Errorf("got %d error code fields, want at least 100", found)
	}
}
