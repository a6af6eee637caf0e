package troupetest

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Creation is retried after a timeout. TOPIC_ALREADY_EXISTS is an error only on the first attempt.
func TestCreateTopicWithRetry(t *testing.T) {
	for _, tc := range []struct {
		results []error
		want    error
	}{
		{[]error{kerr.RequestTimedOut, kerr.RequestTimedOut, nil}, nil},
		{[]error{kerr.RequestTimedOut, kerr.TopicAlreadyExists}, nil},
		{[]error{kerr.RequestTimedOut, kerr.InvalidPartitions}, kerr.InvalidPartitions},
		{[]error{kerr.TopicAlreadyExists}, kerr.TopicAlreadyExists},
	} {
		attempts := 0
		err := createTopicWithRetry(t.Context(), func() error { attempts++; return tc.results[attempts-1] })
		if !errors.Is(err, tc.want) || attempts != len(tc.results) {
			t.Errorf("%v: got %v after %d attempts, want %v", tc.results, err, attempts, tc.want)
		}
	}
}
