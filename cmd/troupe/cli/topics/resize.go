package topics

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// resize implements --replicas for the selected partitions. The cluster selects the nodes.
func (o *moveOptions) resize(ctx context.Context, s *cli.Session, selected []moveRow) error {
	// The dry run shows whether --yes is needed, and prevents a change to only some partitions.
	plan, _, err := requestResize(ctx, s.Client, s.Tool, selected,
		clusterinfo.ResizeRequest{Voters: o.replicas, DryRun: true})
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(plan, func(r moveRow) bool { return r.Error != "" }); i >= 0 {
		return cli.Failf("nothing was changed: %s", plan[i].Error)
	}

	if !slices.ContainsFunc(plan, func(r moveRow) bool { return len(r.From) != o.replicas }) {
		s.Notef("the partitions already have %s, so no replica moves", diagnosis.Count(o.replicas, "replica"))
	}
	if o.isPlanOnly(s, plan) {
		return errors.Join(s.PrintRows(plan), o.approval.FinishPlan())
	}

	rows, notes, err := requestResize(ctx, s.Client, s.Tool, selected, clusterinfo.ResizeRequest{Voters: o.replicas})
	if err != nil {
		return err
	}
	for _, note := range notes {
		s.Notef("%s", cli.Sanitize(note))
	}
	return printMoves(s, rows)
}

// requestResize sends a resize request for the selected partitions. It returns their results and
// the cluster's warnings.
func requestResize(
	ctx context.Context, client kmsg.Requestor, t *cli.Tool, selected []moveRow, resize clusterinfo.ResizeRequest,
) (rows []moveRow, notes []string, err error) {
	request := newResizeRequest(selected, resize)
	request.TimeoutMillis = int32(t.Timeout.Milliseconds())
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return nil, nil, err
	}
	if err := cli.ResponseError(response.ErrorCode, response.ErrorMessage); err != nil {
		return nil, nil, err
	}
	if _, isSupported := clusterinfo.FindResizeTag(&response.UnknownTags); !isSupported {
		return nil, nil, cli.Failf("only a Troupe cluster can select the brokers for --replicas: list them with --to")
	}

	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			row := moveRow{Topic: topic.Topic, Partition: p.Partition}
			var message string
			if p.ErrorMessage != nil {
				message = *p.ErrorMessage
			}

			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				row.Error = cli.DescribeError(err, message)
				rows = append(rows, row)
				continue
			}

			var result clusterinfo.ResizeResult
			tag, _ := clusterinfo.FindResizeTag(&p.UnknownTags)
			if err := json.Unmarshal(tag, &result); err != nil {
				return nil, nil, cli.Failf("decode the replicas of %s: %v", cli.Sanitize(row.name()), err)
			}
			row.From = result.From
			row.To = result.To
			rows = append(rows, row)
			if message != "" {
				notes = append(notes, row.name()+": "+message)
			}
		}
	}
	return rows, notes, nil
}

// newResizeRequest returns the request for partitions that are sorted by topic.
func newResizeRequest(selected []moveRow, resize clusterinfo.ResizeRequest) *kmsg.AlterPartitionAssignmentsRequest {
	request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	tag, _ := json.Marshal(resize) // It cannot fail.
	request.UnknownTags.Set(clusterinfo.ResizeTag, tag)

	for i, r := range selected {
		if i == 0 || r.Topic != selected[i-1].Topic {
			request.Topics = append(request.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: r.Topic})
		}

		// Kafka ignores the tag and rejects this list. A null list would cancel a reassignment.
		p := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: r.Partition, Replicas: []int32{-1}}
		topic := &request.Topics[len(request.Topics)-1]
		topic.Partitions = append(topic.Partitions, p)
	}
	return request
}
