package deadletter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

var routeOwner = authz.Client{Principal: authz.Anonymous}

// copyingGroup returns the configs of a group that has copied records from sources to topic.
func copyingGroup(topic string, sources ...string) map[string]string {
	configs := map[string]string{}
	setAs(configs, configdef.DeadLetterTopic, topic, &routeOwner)
	setAs(configs, copySetting, "true", &routeOwner)
	for _, source := range sources {
		configs[sourcePrefix+source] = topic
	}
	return configs
}

func TestWriterRecordsSourceUntilCommitted(t *testing.T) {
	d := newWriterFixture(t)
	d.image.GroupConfigs = map[string]map[string]string{group: copyingGroup(target)}
	submit, calls := d.w.options.Submit, 0
	d.w.options.Submit = func(ctx context.Context, c metadata.Command) (metadata.Result, error) {
		calls++
		if calls == 1 {
			return metadata.Result{}, errors.New("no leader")
		}
		return submit(ctx, c)
	}
	for range 3 {
		d.write(rejectedRange(0, 0))
	}
	if routes := RoutesOf(d.image); calls != 2 || len(d.appended) != 3 || len(routes) != 1 || routes[source] == nil {
		t.Errorf("got %d commands, %d batches and routes %v, want 2, 3 and one route", calls, len(d.appended), routes)
	}
}

func TestRoutesFollowCurrentSettingsAndOwners(t *testing.T) {
	groups := map[string]map[string]string{
		"first": copyingGroup("dlq.a", source, "dlq.b"), "cycle": copyingGroup("dlq.b", "dlq.a"),
		"idle": copyingGroup("dlq.c"), "moved": copyingGroup("dlq.d", source), "off": copyingGroup("dlq.e", source),
	}
	setAs(groups["moved"], configdef.DeadLetterTopic, "dlq.f", &routeOwner)
	setAs(groups["off"], copySetting, "false", &routeOwner)
	routes := RoutesOf(&metadata.Image{GroupConfigs: groups})
	for _, c := range []struct {
		denied   authz.Operation
		excluded bool
		want     []string
	}{{0, false, []string{"dlq.a", "dlq.b"}}, {0, true, nil}, {authz.Read, false, nil}, {authz.Write, false, nil}} {
		a := denyOperation{client: routeOwner, operation: c.denied}
		got := routes.Destinations(a, source, func(authz.Client) bool { return c.excluded })
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestRetainSources(t *testing.T) {
	for _, replace := range []bool{false, true} {
		for topic, want := range map[*string]string{new(target): target, new("dlq.other"): "", nil: ""} {
			before, set := copyingGroup(target, source), map[string]*string{configdef.DeadLetterTopic: topic}
			RetainSources(before, set, replace)
			if after := metadata.MergeConfigs(before, set, replace); after[sourcePrefix+source] != want {
				t.Errorf("replace=%t: got %v, want the source entry %q", replace, after, want)
			}
		}
	}
}

func TestEvictSourcesOnlyAtLimit(t *testing.T) {
	image, configs := &metadata.Image{Topics: map[string]*metadata.Topic{}}, copyingGroup(target, "deleted")
	for i := range maxSources - 2 {
		image.Topics[fmt.Sprint(i)] = &metadata.Topic{}
		configs[fmt.Sprint(sourcePrefix, i)] = target
	}
	expect := func(evicted int, fails bool) {
		t.Helper()
		if set, err := evictSources(image, configs); len(set) != evicted || (err != nil) != fails {
			t.Errorf("got %d evictions and error %v, want %d and failure=%t", len(set), err, evicted, fails)
		}
	}
	expect(0, false)
	image.Topics["last"] = &metadata.Topic{}
	configs[sourcePrefix+"last"] = target
	expect(1, false)
	image.Topics["deleted"] = &metadata.Topic{}
	expect(0, true)
}
