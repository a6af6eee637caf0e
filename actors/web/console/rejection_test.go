package console

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestRejectedRecordNamesCause(t *testing.T) {
	for _, test := range []struct {
		err  error
		key  []byte
		want string
	}{
		{err: kerr.PolicyViolation, want: "topic orders is write-protected"},
		{err: kerr.InvalidRecord, want: "the record has no key"},
		{err: kerr.InvalidRecord, key: []byte("k"), want: "rejected the record; check its schema validation"},
		{err: kerr.TopicAuthorizationFailed, want: "TOPIC_AUTHORIZATION_FAILED"},
	} {
		got := formatError(explainRejection(test.err, &kgo.Record{Topic: "orders", Key: test.key}))
		if !strings.Contains(got, test.want) {
			t.Errorf("%v: got %q, want %q", test.err, got, test.want)
		}
	}
}
