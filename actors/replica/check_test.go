package replica

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// checkEqual reports an error if got differs from want.
func checkEqual[T comparable](t testing.TB, description string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %+v, want %+v", description, got, want)
	}
}

// requireEqual is like checkEqual, but ends the test.
func requireEqual[T comparable](t testing.TB, description string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %+v, want %+v", description, got, want)
	}
}

// checkKafkaError reports an error unless got has the Kafka error code want.
func checkKafkaError(t testing.TB, description string, got *protocol.Error, want *kerr.Error) {
	t.Helper()
	if got == nil || got.Kafka != want {
		t.Errorf("%s: got error %v, want %s", description, got, want.Message)
	}
}
