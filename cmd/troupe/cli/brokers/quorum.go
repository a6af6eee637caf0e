package brokers

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// quorumTopic is the name of the metadata log in the Kafka protocol.
const quorumTopic = "__cluster_metadata"

type quorumRow struct {
	Node int32  `json:"node"`
	Role string `json:"role"` // leader, voter or observer
	End  *int64 `json:"end"`  // log end offset; nil if unknown to the leader
	Lag  *int64 `json:"lag"`  // offsets below the high watermark; nil if End is nil
}

func quorumCommand(t *cli.Tool) *cobra.Command {
	return &cobra.Command{
		Use:     "quorum",
		Aliases: []string{"describe-quorum"},
		Short:   "Show the metadata quorum members and their lag",
		Args:    cobra.NoArgs,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			request := kmsg.NewPtrDescribeQuorumRequest()
			request.Topics = []kmsg.DescribeQuorumRequestTopic{
				{Topic: quorumTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}},
			}
			resp, err := request.RequestWith(ctx, s.Client)
			if err == nil {
				err = cli.ResponseError(resp.ErrorCode, resp.ErrorMessage)
			}
			if err != nil {
				return err
			}

			if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
				return cli.Failf("the cluster returned no metadata quorum: `troupe broker list` shows its controller")
			}
			q := resp.Topics[0].Partitions[0]
			if err := cli.ResponseError(q.ErrorCode, q.ErrorMessage); err != nil {
				return err
			}

			s.Notef("epoch %d, high watermark %d", q.LeaderEpoch, q.HighWatermark)
			return s.PrintRows(quorumRows(q))
		}),
	}
}

func quorumRows(q kmsg.DescribeQuorumResponseTopicPartition) (rows []quorumRow) {
	for i, r := range slices.Concat(q.CurrentVoters, q.Observers) {
		row := quorumRow{Node: r.ReplicaID, Role: "observer"}
		if i < len(q.CurrentVoters) {
			row.Role = cli.IfElse(r.ReplicaID == q.LeaderID, "leader", "voter")
		}
		if r.LogEndOffset >= 0 {
			row.End = &r.LogEndOffset
			row.Lag = new(max(q.HighWatermark-r.LogEndOffset, 0))
		}
		rows = append(rows, row)
	}

	slices.SortStableFunc(rows, func(a, b quorumRow) int { return cmp.Compare(a.Node, b.Node) })
	return rows
}
