package console

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/timetext"
)

func canDeleteRecords(c kadm.AlterConfig) bool {
	if c.Name == configdef.DeletionProtection {
		return c.Value == nil || !strings.EqualFold(*c.Value, "true")
	}
	return strings.Contains(c.Name, "retention") || strings.Contains(c.Name, "compaction") ||
		slices.Contains([]string{"cleanup.policy", "remote.storage.enable", "remote.log.delete.on.disable"}, c.Name)
}

// newSettingsPreview returns a preview without lines, or nil if the changes cannot delete records.
func newSettingsPreview(changes []kadm.AlterConfig) *preview {
	if !slices.ContainsFunc(changes, canDeleteRecords) {
		return nil
	}

	var input []string
	for _, c := range changes {
		if c.Value == nil {
			input = append(input, c.Name)
		} else {
			input = append(input, c.Name+"="+*c.Value)
		}
	}
	return &preview{Digest: digestOf(input...)}
}

// previewSettings describes the changes and the records that they delete. It returns nil if they
// cannot delete records.
func previewSettings(
	ctx context.Context, client *userClient, d kadm.TopicDetail, current []setting, changes []kadm.AlterConfig,
) *preview {
	p := newSettingsPreview(changes)
	if p == nil {
		return nil
	}

	after := map[string]string{}
	for _, s := range current {
		after[s.Name] = s.Value
		i := slices.IndexFunc(changes, func(c kadm.AlterConfig) bool { return c.Name == s.Name })
		if i < 0 {
			continue
		}

		if value := changes[i].Value; value != nil {
			after[s.Name] = *value
		} else if s.Set {
			after[s.Name] = s.Default
		}
		p.Lines = append(p.Lines, fmt.Sprintf("%s changes from %s to %s.",
			s.Name, formatSetting(s.Name, s.Value), formatSetting(s.Name, after[s.Name])))
		if s.Name == configdef.DeletionProtection && canDeleteRecords(changes[i]) {
			p.Lines = append(p.Lines, "Without the protection, the topic and its records can be deleted.")
		}
	}

	p.Lines = append(p.Lines, describeCleanup(ctx, client, d, after)...)
	return p
}

// describeCleanup lists the records that a topic with the given settings loses.
func describeCleanup(ctx context.Context, client *userClient, d kadm.TopicDetail, settings map[string]string) []string {
	var lines []string
	limit := func(name string) (int64, bool) {
		n, err := strconv.ParseInt(settings[name], 10, 64)
		return n, err == nil && n >= 0 && strings.Contains(settings["cleanup.policy"], "delete")
	}

	if ms, ok := limit("retention.ms"); ok {
		lines = append(lines, describeExpiry(ctx, client, d, max(time.Now().UnixMilli()-ms, 0)))
	}
	if bytes, ok := limit("retention.bytes"); ok {
		lines = append(lines, "Each partition permanently deletes its oldest records beyond "+formatBytes(bytes)+".")
	}
	if strings.Contains(settings["cleanup.policy"], "compact") {
		lines = append(lines, "Compaction permanently deletes all records but the latest of each key.")
	}
	if settings["remote.storage.enable"] == "false" && settings["remote.log.delete.on.disable"] == "true" {
		lines = append(lines, "Records that exist only in the object store are permanently deleted.",
			adminclient.TieredDeletionNotice)
	}
	return lines
}

// describeExpiry counts the offsets before a time in Unix milliseconds.
func describeExpiry(ctx context.Context, client *userClient, d kadm.TopicDetail, before int64) string {
	text := "Retention permanently deletes the records before " + timetext.Format(time.UnixMilli(before))

	var plan []adminclient.Target
	bounds, err := client.ListPartitionBounds(ctx, false, partitionsOf(d))
	if err == nil {
		plan, err = client.PlanTrim(ctx, adminclient.Position{From: adminclient.AtTime, N: before}, bounds)
	}
	if err != nil {
		return text + ". They cannot be counted: " + formatError(err)
	}

	var expired, total int64
	for _, t := range plan {
		expired += t.Offset - t.Start
		total += t.End - t.Start
	}
	return fmt.Sprintf("%s: currently %s of %s.", text, formatCount(expired), pluralize(total, "offset"))
}
