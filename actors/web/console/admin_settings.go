package console

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// settingField is one row of the settings editor. An empty Input selects the default.
type settingField struct {
	Name, Doc, Default, Unit string
	Original, Input          string
}

// emptyValue is the input that overrides a setting with an empty string.
const emptyValue = `""`

// commonSettings are visible without expanding the editor, as are all overrides.
var commonSettings = []string{
	"cleanup.policy", "compression.type", "max.message.bytes", "min.insync.replicas", "retention.bytes", "retention.ms",
}

func topicSettingsForm(ctx context.Context, client *userClient, r *http.Request) (*adminForm, error) {
	d, err := describeCurrentTopic(ctx, client, r)
	if err != nil {
		return nil, err
	}
	topic := d.Topic
	settings, err := describeTopicSettings(ctx, client, topic)
	if err != nil {
		return nil, err
	}

	form := &adminForm{
		Title: "Change settings", Subject: topic, TopicID: d.ID.String(), Back: topicURL(topic),
		Help: "Durations and sizes accept units, such as 7d or 10GiB. Clear a field to restore its default. " +
			"Only the fields that you change are applied. Changes that can delete records are previewed first. " +
			"segment.ms and max.compaction.lag.ms only hasten what the policy already permits, so they have no " +
			"preview, and deletion protection accepts them.",
	}

	if changes, err := editedSettings(r); err == nil { // The submission reports invalid input.
		change := &adminclient.TopicChange{Topic: topic, Configs: changes}
		form.Preview = previewSettings(ctx, client, settings[topic], change)
	}

	for _, s := range settings[topic] {
		def := configdef.Topic(s.Name)
		if def == nil || (def.Support != configdef.Implemented && !s.Set) {
			continue
		}

		f := settingField{Name: s.Name, Doc: def.Doc, Default: s.Value, Unit: settingUnit(s.Name)}
		if s.Set {
			f.Default = s.Default
			f.Original = cmp.Or(s.Value, emptyValue)
		}

		f.Input = f.Original
		if isEdited(r, s.Name) { // restore the input for a preview or after a failure
			f.Input = r.PostForm.Get(s.Name)
		}

		if s.Set || f.Input != "" || slices.Contains(commonSettings, s.Name) {
			form.Settings = append(form.Settings, f)
		} else {
			form.MoreSettings = append(form.MoreSettings, f)
		}
	}
	return form, nil
}

func isEdited(r *http.Request, setting string) bool {
	return strings.TrimSpace(r.PostFormValue(setting)) != strings.TrimSpace(r.PostFormValue("original_"+setting))
}

// editedSettings returns the user's edits. Applying only these preserves concurrent changes.
func editedSettings(r *http.Request) ([]kadm.AlterConfig, error) {
	var changes []kadm.AlterConfig
	for _, def := range configdef.TopicSettings {
		if !isEdited(r, def.Name) {
			continue
		}

		switch input := strings.TrimSpace(r.PostFormValue(def.Name)); input {
		case "":
			changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: def.Name})
		case emptyValue:
			changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: def.Name, Value: new("")})
		default:
			value, err := configdef.ConvertUnits(def.Name, input)
			if err != nil {
				return nil, badInput(err.Error())
			}
			changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: def.Name, Value: &value})
		}
	}
	return changes, nil
}

func alterTopicSettings(ctx context.Context, client *userClient, r *http.Request) (string, error) {
	changes, err := editedSettings(r)
	if err != nil {
		return "", err
	}

	topic := r.PathValue("topic")
	if err := requireSameTopics(ctx, client, r, topic); err != nil {
		return "", err
	}

	change := &adminclient.TopicChange{Topic: topic, Configs: changes}
	p, err := validateSettings(ctx, client, change)
	if err != nil {
		return "", err
	}
	if err := p.requireConfirmed(r); err != nil {
		return "", err
	}

	return topicURL(topic), submitTopicChange(ctx, client, false, change)
}

func submitTopicChange(ctx context.Context, client *userClient, validateOnly bool, c *adminclient.TopicChange) error {
	err := client.AlterTopics(ctx, validateOnly, c)
	return cmp.Or(err, withBrokerMessage(c.Err, c.ErrMessage))
}

// settingUnit returns "ms", "bytes" or "" for a topic setting.
func settingUnit(name string) string {
	if suffix := name[strings.LastIndex(name, ".")+1:]; suffix == "ms" || suffix == "bytes" {
		return suffix
	}
	return ""
}

// formatSetting formats the value of a topic setting, such as "7 days (604800000)". It includes the
// exact value because the converted value can be rounded.
func formatSetting(name, value string) string {
	n, err := strconv.ParseInt(value, 10, 64)
	switch unit := settingUnit(name); {
	case err != nil || unit == "":
		return value
	case n == math.MaxInt64, n == -1 && strings.Contains(name, "retention"):
		return "unlimited (" + value + ")"
	case n < 0:
		return value
	case n < 1000:
		return value + " " + unit
	case unit == "bytes":
		return formatBytes(n) + " (" + value + ")"
	}

	amount := float64(n) / 1000
	noun := "second"
	for _, next := range []struct {
		factor float64
		noun   string
	}{{60, "minute"}, {60, "hour"}, {24, "day"}} {
		if amount < next.factor {
			break
		}
		amount /= next.factor
		noun = next.noun
	}

	text := strings.TrimSuffix(strconv.FormatFloat(amount, 'f', 1, 64), ".0")
	if text != "1" {
		noun += "s"
	}
	return text + " " + noun + " (" + value + ")"
}
