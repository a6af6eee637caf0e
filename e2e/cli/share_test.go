package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// The command must report a rejected acknowledgement, because the printed record will be delivered
// again.
func TestConsumeReportsRejectedAcknowledgement(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("jobs", 1))}
	s.checkCommands(
		expect{line: "produce jobs", in: "a\n"},
		expect{line: "config alter group crew --set share.auto.offset.reset=earliest"},
	)
	s.cluster.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		resp := rejectAcknowledgement(r, kerr.InvalidRecordState.Code)
		return resp, nil, resp != nil
	})
	s.checkCommands(expect{
		line: "consume jobs --share-group crew --num 1",
		out:  "a",
		err:  "failed to acknowledge records in jobs-0",
		code: 1,
	})
}

// rejectAcknowledgement returns an error response if r acknowledges records in its first partition,
// and nil otherwise.
func rejectAcknowledgement(r kmsg.Request, code int16) kmsg.Response {
	switch r := r.(type) {
	case *kmsg.ShareAcknowledgeRequest:
		if len(r.Topics) > 0 {
			p := kmsg.NewShareAcknowledgeResponseTopicPartition()
			p.ErrorCode = code
			resp := r.ResponseKind().(*kmsg.ShareAcknowledgeResponse)
			resp.Topics = []kmsg.ShareAcknowledgeResponseTopic{
				{TopicID: r.Topics[0].TopicID, Partitions: []kmsg.ShareAcknowledgeResponseTopicPartition{p}},
			}
			return resp
		}
	case *kmsg.ShareFetchRequest:
		if len(r.Topics) > 0 && len(r.Topics[0].Partitions) > 0 &&
			len(r.Topics[0].Partitions[0].AcknowledgementBatches) > 0 {
			p := kmsg.NewShareFetchResponseTopicPartition()
			p.AcknowledgeErrorCode = code
			resp := r.ResponseKind().(*kmsg.ShareFetchResponse)
			resp.Topics = []kmsg.ShareFetchResponseTopic{
				{TopicID: r.Topics[0].TopicID, Partitions: []kmsg.ShareFetchResponseTopicPartition{p}},
			}
			return resp
		}
	}
	return nil
}
