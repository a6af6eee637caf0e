package console

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// validateSettings validates a change that can delete records, and returns its preview without
// lines. It returns nil for any other change.
func validateSettings(ctx context.Context, client *userClient, change *adminclient.TopicChange) (*preview, error) {
	if !adminclient.CanAnyDeleteRecords(change.Configs) {
		return nil, nil
	}
	if err := submitTopicChange(ctx, client, true, change); err != nil {
		return nil, err
	}

	input := []string{change.Plan.State}
	for _, c := range change.Configs {
		if c.Value == nil {
			input = append(input, c.Name)
		} else {
			input = append(input, c.Name+"="+*c.Value)
		}
	}
	return &preview{Digest: digestOf(input...)}, nil
}

// previewSettings describes a change and the records that it deletes. It returns nil if the change
// is invalid or cannot delete records.
func previewSettings(
	ctx context.Context, client *userClient, current []setting, change *adminclient.TopicChange,
) *preview {
	p, _ := validateSettings(ctx, client, change) // The submission reports errors.
	if p == nil {
		return nil
	}

	for _, s := range current {
		i := slices.IndexFunc(change.Configs, func(c kadm.AlterConfig) bool { return c.Name == s.Name })
		if i < 0 {
			continue
		}

		after := s.Value
		if value := change.Configs[i].Value; value != nil {
			after = *value
		} else if s.Set {
			after = s.Default
		}
		p.Lines = append(p.Lines, fmt.Sprintf("%s changes from %s to %s.",
			s.Name, formatSetting(s.Name, s.Value), formatSetting(s.Name, after)))
		if s.Name == configdef.DeletionProtection && adminclient.CanDeleteRecords(change.Configs[i], s.Value) {
			p.Lines = append(p.Lines, "Without the protection, the topic and its records can be deleted.")
		}
	}

	client.CountCleanup(ctx, change)
	p.Lines = append(p.Lines, change.DescribeCleanup(formatCount)...)
	return p
}
