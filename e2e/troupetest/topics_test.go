package troupetest

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A topic is asked for again if the time was up. That it is there is an error only at first.
func TestInsist(t *testing.T) {
	for _, one := range []struct {
		answers []error
		want    error
	}{
		{[]error{kerr.RequestTimedOut, kerr.RequestTimedOut, nil}, nil},
		{[]error{kerr.RequestTimedOut, kerr.TopicAlreadyExists}, nil},
		{[]error{kerr.RequestTimedOut, kerr.InvalidPartitions}, kerr.InvalidPartitions},
		{[]error{kerr.TopicAlreadyExists}, kerr.TopicAlreadyExists},
	} {
		asked := 0
		err := createTopicWithRetry(t.Context(), func() error { asked++; return one.answers[asked-1] })
		if !errors.Is(err, one.want) || asked != len(one.answers) {
			t.Errorf("%v: %v after %d, want %v", one.answers, err, asked, one.want)
		}
	}
}
