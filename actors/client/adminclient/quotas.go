package adminclient

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterQuota validates or applies a change of one entity's quotas. It returns the broker's message
// with a rejection.
func (cl Client) AlterQuota(
	ctx context.Context, o AlterOptions, change kadm.AlterClientQuotaEntry,
) (message string, err error) {
	entry := kmsg.AlterClientQuotasRequestEntry{UnknownTags: o.tags()}
	for _, part := range change.Entity {
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: part.Type, Name: part.Name})
	}
	for _, op := range change.Ops {
		entry.Ops = append(entry.Ops,
			kmsg.AlterClientQuotasRequestEntryOp{Key: op.Key, Value: op.Value, Remove: op.Remove})
	}

	request := kmsg.NewPtrAlterClientQuotasRequest()
	request.Entries, request.ValidateOnly = []kmsg.AlterClientQuotasRequestEntry{entry}, o.ValidateOnly
	response, err := request.RequestWith(ctx, cl.Raw)
	if err != nil {
		return "", err
	}
	if len(response.Entries) == 0 {
		return "", errNoResult
	}

	result := response.Entries[0]
	return *cmp.Or(result.ErrorMessage, new("")), kerr.ErrorForCode(result.ErrorCode)
}
