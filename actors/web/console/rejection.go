package console

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// explainRejection adds the possible causes to the error of producing record. The client discards
// the broker's message, and the descriptions of these error codes name no cause.
func explainRejection(err error, record *kgo.Record) error {
	switch {
	case errors.Is(err, kerr.PolicyViolation):
		return badInput(fmt.Sprintf("POLICY_VIOLATION: topic %s is write-protected, for example because a mirror, "+
			"a restore or the schema registry writes to it; use another topic", record.Topic))
	case errors.Is(err, kerr.InvalidRecord) && record.Key == nil:
		return badInput(fmt.Sprintf("INVALID_RECORD: the record has no key, which topic %s requires if it is "+
			"compacted; otherwise, check the topic's schema validation", record.Topic))
	case errors.Is(err, kerr.InvalidRecord):
		return badInput(fmt.Sprintf("INVALID_RECORD: topic %s rejected the record; check its schema validation",
			record.Topic))
	}
	return err
}
