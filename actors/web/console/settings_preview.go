package console

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// validateSettings returns the preview, without lines, of a change that can delete records or to
// which the deletion protection adds values. It returns nil for any other change.
func validateSettings(ctx context.Context, client *userClient, change *adminclient.TopicChange) (*preview, error) {
	if !adminclient.CanAnyDeleteRecords(change.Configs) && !adminclient.ChangesProtection(change.Configs) {
		return nil, nil
	}
	if err := submitTopicChange(ctx, client, true, change); err != nil {
		return nil, err
	}

	// The validation precedes this read, so the change fails if these values become outdated.
	current, err := describeTopicSettings(ctx, client, change.Topic)
	if err != nil {
		return nil, err
	}
	if !canDeleteRecords(change, current[change.Topic]) && len(change.Added) == 0 {
		return nil, nil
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

// canDeleteRecords compares a validated change with the topic's current settings.
func canDeleteRecords(change *adminclient.TopicChange, current []setting) bool {
	values := map[string]string{}
	for _, s := range current {
		values[s.Name] = s.Value
	}
	return slices.ContainsFunc(change.Configs, func(c kadm.AlterConfig) bool {
		return change.CanDeleteRecords(c, values[c.Name])
	})
}

// previewSettings describes a change and the records that it deletes. It returns nil if the change
// is invalid or needs no preview.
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

	for _, name := range slices.Sorted(maps.Keys(change.Added)) {
		p.Lines = append(p.Lines, fmt.Sprintf("The protection also sets %s to %s, so that no default can change it.",
			name, formatSetting(name, change.Added[name])))
	}

	if canDeleteRecords(change, current) {
		client.CountCleanup(ctx, change)
		p.Lines = append(p.Lines, change.DescribeCleanup(formatCount)...)
		p.cutoffs = adminclient.CleanupCutoffs(change)
	}
	return p
}
