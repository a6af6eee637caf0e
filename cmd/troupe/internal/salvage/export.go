package salvage

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

// ExportOptions selects the records for Export.
type ExportOptions struct {
	Topic      string
	Partitions []int32 // empty selects all partitions on the disk
	// ReadCommitted omits the transactions that are not known to be committed.
	ReadCommitted bool
}

// Export calls emit with the intact records of a topic on a stopped node's disk, in order of their
// partitions and offsets. It returns a report of the losses.
//
// Unlike a rewritten log, an export cannot override other replicas, so it ignores whether the
// partition has any, and whether the disk still belongs to its cluster.
func Export(source Options, o ExportOptions, emit func(*kgo.Record) error) (report string, err error) {
	p, err := open(source, func(p *Plan) error {
		if err := p.checkReplicas((*replicaPlan).isMetadata); err != nil {
			return err
		}
		return p.planMetadata()
	})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, p.Close()) }()

	p.Losses, p.StaleState = nil, nil // Those of the metadata do not affect an export.
	e := &exporter{Plan: p, options: o, emit: emit}
	parts, err := e.selectPartitions()
	if err != nil {
		return "", err
	}

	for _, part := range parts {
		if err := e.exportPartition(part); err != nil {
			return "", fmt.Errorf("the export is incomplete: %s: %w", clusterhealth.PartitionName(part), err)
		}
	}

	return fmt.Sprintf("Disk of node %d in %s.\n", p.store.Node.NodeID, p.storeDir) +
		formatSection("Corrupt files", p.store.Problems()) +
		formatSection("Exported", e.exported) +
		formatSection("Missing from the export", p.Losses) +
		formatSection("Stale state", p.StaleState), nil
}

// exporter exports the partitions of one topic.
type exporter struct {
	*Plan
	options  ExportOptions
	emit     func(*kgo.Record) error
	exported []string // a line for each partition
}

// selectPartitions returns the partitions to export. It fails if the disk lacks a requested one.
func (e *exporter) selectPartitions() (selected []*metadata.Partition, err error) {
	name, requested := e.options.Topic, e.options.Partitions
	topic := e.image.Topics[name]
	if topic == nil {
		return nil, fmt.Errorf("topic %q is not in the readable metadata of %s", name, e.storeDir)
	}
	for _, index := range requested {
		if part := e.image.Partition(name, index); part == nil || e.replicaOf(part) == nil {
			return nil, fmt.Errorf("%s has no replica of %s-%d", e.storeDir, name, index)
		}
	}

	for _, part := range topic.Partitions {
		switch {
		case len(requested) > 0 && !slices.Contains(requested, part.Index):
		case e.replicaOf(part) == nil:
			e.addLossf(clusterhealth.PartitionName(part), "all records, because it has no replica on this disk")
		default:
			selected = append(selected, part)
		}
	}

	if len(selected) == 0 {
		return nil, fmt.Errorf("%s has no replica of topic %q", e.storeDir, name)
	}
	return selected, nil
}

// replicaOf returns the partition's replica with the longest log, or nil. A disk has two while one
// replaces the other.
func (e *exporter) replicaOf(part *metadata.Partition) *replicaPlan {
	var found []*replicaPlan
	for id, r := range e.store.Replicas {
		// The Raft group is unknown if the replica's state is lost.
		isMember := slices.ContainsFunc(part.Members(), func(m metadata.Replica) bool { return m.ID == id })
		if isMember || r.State.RaftGroup == part.RaftGroup {
			found = append(found, &replicaPlan{DamagedReplica: r})
		}
	}
	if len(found) == 0 {
		return nil
	}

	return slices.MaxFunc(found, func(a, b *replicaPlan) int {
		return cmp.Or(cmp.Compare(a.State.Last.Index, b.State.Last.Index), cmp.Compare(a.State.Replica, b.State.Replica))
	})
}

func (e *exporter) exportPartition(part *metadata.Partition) error {
	name, r := clusterhealth.PartitionName(part), e.replicaOf(part)
	e.progress.start("exporting "+name, 0)
	if err := r.check(); err != nil {
		return err
	}

	log := r.damagedLog(part)
	log.DropOpen = true // lists them as losses
	s, err := partition.PlanSalvage(log)
	if err != nil {
		return err
	}

	count, decompressor := 0, kgo.DefaultDecompressor()
	fetch := kgo.ProcessFetchPartitionOpts{Topic: part.Topic, Partition: part.Index, Offset: s.Start()}
	err = s.Export(e.options.ReadCommitted, func(b batch.Batch) error {
		response := &kmsg.FetchResponseTopicPartition{Partition: part.Index, RecordBatches: b}
		decoded, _ := kgo.ProcessFetchPartition(fetch, response, decompressor, nil)
		if decoded.Err != nil {
			return fmt.Errorf("decode the batch at offset %d: %w", b.BaseOffset(), decoded.Err)
		}

		for _, record := range decoded.Records {
			if err := e.emit(record); err != nil {
				return err
			}
		}
		count += len(decoded.Records)
		return nil
	})
	if err != nil {
		return err
	}

	e.exported = append(e.exported, fmt.Sprintf("%s: %d records, from offset %d onward", name, count, s.Start()))
	e.describeExportLoss(name, s.SalvageLoss)
	return nil
}

func (e *exporter) describeExportLoss(name string, loss partition.SalvageLoss) {
	if !e.options.ReadCommitted {
		loss.Withheld = nil
	}

	// The export has no new records that could reuse the offsets after its end.
	isEndUnknown := loss.EndUnknown
	loss.EndUnknown = false
	e.describeLoss(name, e.image.Topics[e.options.Topic], loss)
	if isEndUnknown {
		e.addLossf(name, "any records from offset %d onward, which this disk may lack", loss.End)
	}
}
