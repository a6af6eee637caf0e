package brokers

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// quorumTopic is what the protocol calls the log of a cluster's metadata.
const quorumTopic = "__cluster_metadata"

type quorumRow struct {
	Node   int32  `json:"node"`
	Role   string `json:"role"`   // leader, voter or observer
	End    *int64 `json:"end"`    // nil, as Behind: the leader has not heard from it
	Behind *int64 `json:"behind"` // offsets, of those that are committed
}

func brokerQuorum(t *cli.Tool) *cobra.Command {
	return &cobra.Command{
		Use: "quorum", Aliases: []string{"describe-quorum"}, Short: "Who keeps the cluster's metadata, and how far each is behind", Args: cobra.NoArgs,
		RunE: t.Ask(func(ctx context.Context, s *cli.Session, _ []string) error {
			request := kmsg.NewPtrDescribeQuorumRequest()
			request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: quorumTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
			answer, err := request.RequestWith(ctx, s.Client)
			if err == nil {
				err = cli.ResponseError(answer.ErrorCode, answer.ErrorMessage)
			}
			if err != nil {
				return err
			}
			if len(answer.Topics) != 1 || len(answer.Topics[0].Partitions) != 1 {
				return cli.Failf("the cluster tells of no quorum: `troupe broker list` shows its controller")
			}
			q := answer.Topics[0].Partitions[0]
			if err := cli.ResponseError(q.ErrorCode, q.ErrorMessage); err != nil {
				return err
			}
			s.Notef("epoch %d, committed up to %d", q.LeaderEpoch, q.HighWatermark)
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
			row.End, row.Behind = &r.LogEndOffset, new(max(q.HighWatermark-r.LogEndOffset, 0))
		}
		rows = append(rows, row)
	}
	slices.SortStableFunc(rows, func(a, b quorumRow) int { return cmp.Compare(a.Node, b.Node) })
	return rows
}
