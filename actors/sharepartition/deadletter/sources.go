package deadletter

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	// sourcePrefix and a topic name form a hidden group config entry. Its value is the dead-letter
	// topic to which the group has copied that topic's records. Unlike the record headers, it cannot
	// be forged by a client.
	sourcePrefix = "troupe.source."
	// maxSources limits these entries per group.
	maxSources = 1000
	// recordSourceTimeout leaves most of attemptTimeout for the append.
	recordSourceTimeout = 2 * time.Second
)

// Routes lists, by source topic, the current destinations of the groups that have copied its
// records.
type Routes map[string][]Destination

// RoutesOf returns the routes of all groups. It scans all group configs.
func RoutesOf(image *metadata.Image) Routes {
	routes := Routes{}
	for group, configs := range image.GroupConfigs {
		to := DestinationOf(image, group)
		for name, topic := range configs {
			if source, ok := strings.CutPrefix(name, sourcePrefix); ok && to.Copy && topic == to.Topic {
				routes[source] = append(routes[source], to)
			}
		}
	}
	return routes
}

// Destinations returns the topics that receive copies of source's records, also through other
// dead-letter topics. It follows a route only if its owners may still copy the records and
// isExcluded returns false for them.
func (r Routes) Destinations(a authz.Authorizer, source string, isExcluded func(owner authz.Client) bool) []string {
	topics := []string{source}
	seen := map[string]bool{source: true}
	for i := 0; i < len(topics); i++ {
		for _, to := range r[topics[i]] {
			if seen[to.Topic] || !to.hasOwners() || isExcluded(*to.topicOwner) || isExcluded(*to.copyOwner) {
				continue
			}
			if allowed, err := to.authorize(a, topics[i]); err == nil && allowed.copyRecords {
				seen[to.Topic] = true
				topics = append(topics, to.Topic)
			}
		}
	}
	return topics[1:]
}

func (d Destination) hasOwners() bool { return d.topicOwner != nil && d.copyOwner != nil }

// RetainSources extends a validated change of the group configs before, so that the recorded
// sources remain exactly as long as their dead-letter topic is configured.
func RetainSources(before map[string]string, set map[string]*string, replace bool) {
	destination := metadata.MergeConfigs(before, set, replace)[configdef.DeadLetterTopic]
	for name, topic := range before {
		switch {
		case !strings.HasPrefix(name, sourcePrefix):
			// The entry does not record a source.
		case topic != destination:
			set[name] = nil
		case replace:
			set[name] = &topic
		default:
			delete(set, name)
		}
	}
}

// recordSource adds the route of t, unless it exists. A failure must not delay dead-letter records,
// so it is only logged, and the next batch tries again.
func (w *Writer) recordSource(ctx context.Context, t *task, source string) {
	image := w.options.Image()
	configs := image.GroupConfigs[t.Group]
	stillConfigured := configs[configdef.DeadLetterTopic] == t.to.Topic
	recorded := configs[sourcePrefix+source] == t.to.Topic
	if !t.to.hasOwners() || !stillConfigured || recorded {
		return
	}

	set, err := evictSources(image, configs)
	if err == nil {
		set[sourcePrefix+source] = new(t.to.Topic)
		ctx, cancel := w.options.Runtime.Timeout(ctx, recordSourceTimeout)
		defer cancel()
		err = metadata.CommandError(w.options.Submit(ctx, metadata.Command{
			AlterGroup: &metadata.AlterGroup{Group: t.Group, Set: set},
			Caller:     fairshare.Tenant{ID: image.GroupOwners[t.Group]},
		}))
	}
	if err != nil {
		w.options.Logger.Warn("failed to record the source of a dead-letter topic; its readers need the Describe "+
			"permission on the source topic to fetch schemas",
			"group", t.Group, "topic", source, "dead_letter_topic", t.to.Topic, "error", err)
	}
}

// evictSources returns the config change that frees capacity for another source. It retains deleted
// topics until the limit is reached, because their copies can still exist.
func evictSources(image *metadata.Image, configs map[string]string) (map[string]*string, error) {
	deleted := map[string]*string{}
	count := 0
	for name := range configs {
		if source, ok := strings.CutPrefix(name, sourcePrefix); ok {
			count++
			if image.Topics[source] == nil {
				deleted[name] = nil
			}
		}
	}

	if count < maxSources {
		clear(deleted)
	} else if len(deleted) == 0 {
		return nil, fmt.Errorf("the group has reached the limit of %d source topics", maxSources)
	}
	return deleted, nil
}
