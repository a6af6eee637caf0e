package adminclient

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

// CheckNotProtected returns an error for each topic that has deletion protection, so that a plan
// can fail before it deletes anything. It ignores the topics whose settings it cannot read, because
// a deletion does not require that permission, and the broker enforces the protection itself.
func (cl Client) CheckNotProtected(ctx context.Context, topics ...string) error {
	described, _ := cl.DescribeTopicConfigs(ctx, topics...)

	var errs []error
	for _, t := range described {
		if slices.ContainsFunc(t.Configs, enablesProtection) {
			errs = append(errs, errors.New(configdef.DeletionProtectedError(t.Name).Detail))
		}
	}
	return errors.Join(errs...)
}

func enablesProtection(c kadm.Config) bool {
	return c.Key == configdef.DeletionProtection && c.MaybeValue() == "true"
}
