package records

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// mostListed is how many batches can be listed: the table is made when all are read.
const mostListed = 1_000_000

// Batches is the command that tells what logs are made of.
func Batches(t *cli.Tool) *cobra.Command {
	o := &consumption{}
	c := &cobra.Command{
		Use: "batches TOPIC", Aliases: []string{"dump"}, Short: "The batches of a log: producers, sequences, transactions, sizes and checksums",
		Long: `Lists the batches that the leaders of a topic's partitions have, as kafka-dump-log does of a file; also those that consumers never see:
markers, and what open or aborted transactions wrote. KIND is records, transactional, or the marker that ends a producer's transaction:
commit or abort. TIME is that of the newest record. The exit code is 1 if a batch is not what its checksum says.

--offset says where: ` + PositionHelp + `.
FROM:TO lists a range. ` + "`troupe consume`" + ` shows the records themselves.`,
		Args: cobra.ExactArgs(1), ValidArgsFunction: t.CompleteTopics,
		Example: "  troupe topic batches orders --partition 0 --offset -20\n  troupe topic batches orders --offset @1h --format json",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			return listBatches(ctx, s, o, args[0])
		}),
	}
	c.Flags().StringVar(&o.offset, "offset", "start", "where to begin, or FROM:TO")
	c.Flags().Int32SliceVarP(&o.partitions, "partition", "p", nil, "only these partitions")
	c.Flags().Int64VarP(&o.most, "num", "n", 1000, "stop after so many batches, up to 1000000")
	return c
}

// batchRow is the head of a batch. What it does not have is nil.
type batchRow struct {
	Partition        int32     `json:"partition"`
	Offset           int64     `json:"offset"`
	LastOffset       int64     `json:"last_offset"`
	Records          int32     `json:"records"`
	Kind             string    `json:"kind"`
	Producer         *int64    `json:"producer"`
	Epoch            *int16    `json:"epoch"`
	Sequence         *int32    `json:"sequence"`
	LastSequence     *int32    `json:"last_sequence" table:"-"`
	CoordinatorEpoch *int32    `json:"coordinator_epoch" table:"-"`
	LeaderEpoch      int32     `json:"leader_epoch"`
	Time             time.Time `json:"time"`
	AppendTime       bool      `json:"append_time" table:"-"` // Time is the broker's
	Codec            string    `json:"codec"`
	Bytes            int       `json:"bytes"`
	CRC              uint32    `json:"crc"`
	Intact           bool      `json:"intact"`
}

// codecNames are all that three bits can say.
var codecNames = []string{"none", "gzip", "snappy", "lz4", "zstd", "5", "6", "7"}

// lastTime is the last one that JSON can say. A producer may write any.
var lastTime = time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)

func batchRowOf(partition int32, b batch.Batch) batchRow {
	row := batchRow{Partition: partition, Offset: b.BaseOffset(), LastOffset: b.LastOffset(), Records: b.Count(), LeaderEpoch: b.LeaderEpoch(),
		AppendTime: b.AppendTime(), Codec: codecNames[b.Codec()], Bytes: len(b), CRC: b.CRC(), Intact: b.Intact()}
	if ms := b.MaxTimestamp(); ms >= 0 {
		row.Time = time.UnixMilli(min(ms, lastTime.UnixMilli())).UTC()
	}
	if b.ProducerID() >= 0 {
		row.Producer, row.Epoch = new(b.ProducerID()), new(b.ProducerEpoch())
	}
	if b.BaseSequence() >= 0 {
		row.Sequence, row.LastSequence = new(b.BaseSequence()), new(b.LastSequence())
	}
	switch marker, is := b.Marker(); {
	case is:
		row.Kind, row.CoordinatorEpoch = cli.IfElse(marker.Commit, "commit", "abort"), new(marker.CoordinatorEpoch)
	case b.Control():
		row.Kind = "control"
	default:
		row.Kind = cli.IfElse(b.Transactional(), "transactional", "records")
	}
	return row
}

func listBatches(ctx context.Context, s *cli.Session, o *consumption, topic string) error {
	if o.most < 1 || o.most > mostListed {
		return cli.Usagef("--num is 1 to %d, not %d", mostListed, o.most)
	}
	from, to, err := parseRange(o.offset, time.Now())
	if err != nil {
		return cli.Usagef("--offset: %w", err)
	}
	if to == nil {
		to = &Position{From: 'e'}
	}
	r, err := plan(ctx, s, o, from, to, []string{topic})
	if err != nil {
		return err
	}
	var rows []batchRow
	var failed []cli.Result
	for _, p := range slices.Sorted(maps.Keys(r.next[topic])) {
		more, err := r.heads(ctx, topic, p, int(o.most)+1-len(rows)) // one more tells that there are more
		if rows = append(rows, more...); err != nil {
			failed = append(failed, cli.NewResult(cli.PartitionName(topic, p), "", err, ""))
		}
	}
	if len(rows) > int(o.most) {
		next := rows[o.most]
		s.Notef("there are more, from offset %d of partition %d on: --num lists more", next.Offset, next.Partition)
		rows = rows[:o.most]
	}
	return errors.Join(s.PrintRows(rows), cli.JoinFailures(append(failed, damaged(topic, rows)...)))
}

// heads are those of a partition's batches that hold what is to be read, up to so many.
func (r *reading) heads(ctx context.Context, topic string, partition int32, most int) (rows []batchRow, err error) {
	at, stop := r.next[topic][partition].At, r.stop[topic][partition].At
	for at < stop && len(rows) < most {
		batches, err := r.batches(ctx, r.topics[topic], partition, at)
		if err != nil || len(batches) == 0 { // the rest was cleaned away
			return rows, err
		}
		for _, b := range batches {
			if b.BaseOffset() < stop && len(rows) < most {
				rows = append(rows, batchRowOf(partition, b))
			}
			at = max(b.NextOffset(), at+1) // a damaged one may say anything
		}
	}
	return rows, nil
}

// damaged are the batches that are not what their checksums say.
func damaged(topic string, rows []batchRow) (all []cli.Result) {
	for _, row := range rows {
		if !row.Intact {
			all = append(all, cli.Result{Name: cli.PartitionName(topic, row.Partition),
				Error: fmt.Sprintf("the batch at offset %d is not what its checksum says (`troupe storage verify` looks at a node's disk)", row.Offset)})
		}
	}
	return all
}
