package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// MissingPolicy selects how a restore treats the topics that a partial point lacks. With the zero
// value, a restore that needs such a topic fails.
type MissingPolicy string

// Policies for missing topics.
const (
	MissingSkip    MissingPolicy = "skip"    // omit the topic
	MissingEarlier MissingPolicy = "earlier" // use the topic's latest earlier copy, or omit it if none exists
)

// topicCopy is the backup of a topic in one point.
type topicCopy struct {
	*Topic
	point *Point
}

// selectCopies returns the copies of the topics for which selects is true. It applies the request's
// policy to those that p lacks, and reports the outcome for each.
func (r *Restorer) selectCopies(
	ctx context.Context, p *Point, plan *restorePlan, selects func(name string, internal bool) bool,
) ([]topicCopy, error) {
	var copies []topicCopy
	for i, t := range p.Topics {
		if selects(t.Name, t.Internal) {
			copies = append(copies, topicCopy{Topic: &p.Topics[i], point: p})
		}
	}

	missing := slices.DeleteFunc(slices.Clone(p.Omitted), func(o OmittedTopic) bool {
		return !selects(o.Name, o.Internal)
	})
	if len(missing) == 0 {
		return copies, nil
	}

	var earlier map[string]topicCopy
	switch plan.MissingTopics {
	case MissingSkip: // Without earlier copies, the loop below omits each topic.
	case MissingEarlier:
		var err error
		if earlier, err = r.findEarlierCopies(ctx, p, missing); err != nil {
			return nil, err
		}
	default:
		return nil, errMissingTopics(p, missing)
	}

	for _, o := range missing {
		if c, ok := earlier[o.ID]; ok {
			copies = append(copies, c)
			plan.warnf("point %s lacks %s; using the copy in point %s, which is not consistent with the other topics",
				p.ID, describeOmitted(o), c.point.ID)
		} else {
			plan.report.Omitted = append(plan.report.Omitted, o.Omission)
			plan.warnf("point %s lacks %s, which the restore omits", p.ID, describeOmitted(o))
		}
	}
	return copies, nil
}

func errMissingTopics(p *Point, missing []OmittedTopic) error {
	var names []string
	for _, o := range missing {
		names = append(names, describeOmitted(o))
	}
	return fmt.Errorf("point %s lacks %s: add --missing-topics=earlier to use earlier copies, "+
		"add --missing-topics=skip to omit them, or select another point", p.ID, joinNames(names))
}

func describeOmitted(o OmittedTopic) string {
	switch o.Name {
	case metadata.ConsumerOffsets:
		return "the group offsets"
	case metadata.ShareGroupState:
		return "the share offsets"
	}
	return fmt.Sprintf("topic %q", o.Name)
}

// maxNamesShown limits the lists in messages.
const maxNamesShown = 10

func joinNames(names []string) string {
	if len(names) > maxNamesShown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamesShown], ", "), len(names)-maxNamesShown)
	}
	return strings.Join(names, ", ")
}

// findEarlierCopies returns the latest copies of the missing topics that precede p, by topic ID. It
// never returns a deleted topic of the same name.
func (r Repository) findEarlierCopies(
	ctx context.Context, p *Point, missing []OmittedTopic,
) (map[string]topicCopy, error) {
	points, err := r.List(ctx, p.ClusterID)
	if err != nil {
		return nil, err
	}
	points = slices.DeleteFunc(points, func(info PointInfo) bool { return info.Sequence >= p.Sequence })

	found := make(map[string]topicCopy)
	_, err = r.findLatest(ctx, points, func(earlier *Point) bool {
		for _, o := range missing {
			if t := earlier.Topic(o.Name); t != nil && t.ID == o.ID && found[o.ID].Topic == nil {
				found[o.ID] = topicCopy{Topic: t, point: earlier}
			}
		}
		return len(found) == len(missing)
	})
	return found, err
}
