package metadata

import (
	"slices"
	"testing"
)

// The state machine stores values as they were proposed, and trims them when it parses them.
func TestStoredSettingsWithPadding(t *testing.T) {
	const backoff = "troupe.share.retry.backoff.ms"
	m, do := newSettingsMachine(t, nil)
	do(setConfigCommand(DefaultNode, nil, "log.cleaner.backoff.ms", "20000 "))
	do(setConfigCommand(1, nil, "replica.selector.class", " "))
	do(setConfigCommand(0, &TopicID{2}, "errors.deadletterqueue.group.enable", "true\n"))
	do(Command{AlterGroup: &AlterGroup{Group: "g", Set: map[string]*string{backoff: new(" 50")}}})

	restored := NewMachineForNode(m.image.local)
	if err := restored.Restore(m.Snapshot()); err != nil {
		t.Fatalf("restore snapshot: %v", err)
	}
	expectSameImage(t, restored, m)
	images := []*Image{m.Image(), restored.Image()}

	do(Command{AlterGroup: &AlterGroup{Group: "g", Replace: true}})
	if _, ok := m.Image().GroupOverride("g", backoff); ok {
		t.Error("deleted group setting is still in effect")
	}

	// The images from before the deletion have the trimmed values.
	for _, i := range images {
		if got := i.local.Setting(i, "log.cleaner.backoff.ms").Int(); got != 20000 {
			t.Errorf("log.cleaner.backoff.ms = %d, want 20000", got)
		}
		if i.Broker().RackAware {
			t.Error("got RackAware = true for a blank replica.selector.class, want false")
		}
		if !i.Topics["own"].Settings().DeadLetters {
			t.Error("got DeadLetters = false for a padded true, want true")
		}
		if v, ok := i.GroupOverride("g", backoff); !ok {
			t.Errorf("%s is not set, want 50", backoff)
		} else if v.Int() != 50 {
			t.Errorf("%s = %q, want 50", backoff, v.Text())
		}
		if got := i.GroupConfigs["g"][backoff]; got != " 50" {
			t.Errorf("got replicated text %q, want %q", got, " 50")
		}
	}
}

func TestStoredSettingsMalformed(t *testing.T) {
	m, do := newSettingsMachine(t, nil)
	do(setConfigCommand(0, &TopicID{2}, "retention.ms", "30d"))
	do(setConfigCommand(0, &TopicID{2}, "min.cleanable.dirty.ratio", "NaN"))

	// Retention becomes unlimited, so that no data is deleted. The ratio uses its default.
	policy := m.Image().Topics["own"].Settings().Policy
	if policy.RetentionMS != -1 {
		t.Errorf("got RetentionMS %v, want -1", policy.RetentionMS)
	}
	if policy.DirtyRatio != 0.5 {
		t.Errorf("got DirtyRatio %v, want 0.5", policy.DirtyRatio)
	}

	want := []string{"topic own: min.cleanable.dirty.ratio", "topic own: retention.ms"}
	if got := m.Image().MalformedSettings(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
