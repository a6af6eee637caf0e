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
	if err := restored.Restore(m.Snapshot()); err != nil || !restored.Image().Equal(m.Image()) {
		t.Fatalf("restored image differs (error %v)", err)
	}
	images := []*Image{m.Image(), restored.Image()}
	do(Command{AlterGroup: &AlterGroup{Group: "g", Replace: true}})
	if _, ok := m.Image().GroupOverride("g", backoff); ok {
		t.Error("deleted group setting is still in effect")
	}
	for _, i := range images {
		if got := i.local.Setting(i, "log.cleaner.backoff.ms").Int(); got != 20000 {
			t.Errorf("log.cleaner.backoff.ms = %d, want 20000", got)
		}
		if i.Broker().RackAware || !i.Topics["own"].Settings().DeadLetters {
			t.Errorf("padded values misread: %+v, %+v", i.Broker(), i.Topics["own"].Settings())
		}
		if v, ok := i.GroupOverride("g", backoff); !ok || v.Int() != 50 {
			t.Errorf("%s = %q, want 50", backoff, v.Text())
		}
		if got := i.GroupConfigs["g"][backoff]; got != " 50" {
			t.Errorf("replicated text changed to %q", got)
		}
	}
}

func TestStoredSettingsMalformed(t *testing.T) {
	m, do := newSettingsMachine(t, nil)
	do(setConfigCommand(0, &TopicID{2}, "retention.ms", "30d"))
	do(setConfigCommand(0, &TopicID{2}, "min.cleanable.dirty.ratio", "NaN"))
	if p := m.Image().Topics["own"].Settings().Policy; p.RetentionMS != -1 || p.DirtyRatio != 0.5 {
		t.Errorf("got %+v, want unlimited retention and the default ratio", p)
	}
	want := []string{"topic own: min.cleanable.dirty.ratio", "topic own: retention.ms"}
	if got := m.Image().MalformedSettings(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
