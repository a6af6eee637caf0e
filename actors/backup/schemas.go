package backup

import (
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// schemasID returns the topic ID of the registry that assigned the schema IDs in the point's
// records.
func (p *Point) schemasID() (_ metadata.TopicID, known bool) {
	if t := p.Topic(metadata.Schemas); t != nil {
		return t.topicID(), true
	}
	for _, o := range p.Omitted {
		if o.Name == metadata.Schemas {
			return parseTopicID(o.ID), true
		}
	}
	return metadata.TopicID{}, false
}

// checkSchemaIDs requires a confirmation if the target's registry could resolve the IDs in the
// restored records to other schemas. A copy of the original registry cannot, because it skips IDs
// (ADR 34).
func (p *restorePlan) checkSchemaIDs() error {
	restoresSchemas := slices.ContainsFunc(p.topics, func(t *topicRestore) bool {
		return t.source.Name == metadata.Schemas
	})
	if !p.image.RegistryOwns(metadata.Schemas) || restoresSchemas || len(p.topics) == 0 {
		return nil
	}
	original, known := p.point.schemasID()
	switch local := p.image.Topics[metadata.Schemas]; {
	case !known:
		if local != nil && !slices.Contains(Lineage(p.image), p.point.ClusterID) {
			p.warnf("the point has no _schemas topic; if the restored records contain schema IDs, " +
				"decode them with their original registry")
		}
	case local == nil:
		return p.requireConfirmation(fmt.Errorf("this cluster's registry would assign the schema IDs of the "+
			"restored records to other schemas: first run `troupe backup restore --topic %s` with this or a later "+
			"point, or accept this with --yes", metadata.Schemas))
	case local.ID == original, originTopic(local) == original && originPoint(local) == p.point.ID:
	case originTopic(local) == original, local.Mirror != nil && local.Mirror.SourceID == original:
		p.warnf("this cluster's registry is a copy of the original; if the copy is older than point %s, "+
			"it can lack the schemas of some restored records", p.point.ID)
	default:
		return p.requireConfirmation(fmt.Errorf("the schema IDs of the restored records can identify other "+
			"schemas in this cluster's registry: restore into another cluster, replace the topic %s with its backup, "+
			"or accept this with --yes", metadata.Schemas))
	}
	return nil
}
