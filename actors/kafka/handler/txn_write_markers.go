package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// Version notes
//
//	1  flexible
//	2  version of transactions (KIP-1228)

// writeTxnMarkers ends transactions on partitions that this node leads. Coordinators have another
// way; this one is for operators who end what hangs (KIP-664). Which coordinator's epoch they
// name does not count: they speak for none, and of __consumer_offsets nobody tells them the last.
func writeTxnMarkers(c *Call) {
	request := c.Body.(*kmsg.WriteTxnMarkersRequest)
	if err := c.mayEndTransactions(); err != nil {
		c.Respond(written(request, func(int, string, int32) int16 { return err.Kafka.Code }))
		return
	}
	all := make([]txnmarker.Request, len(request.Markers))
	for i, m := range request.Markers {
		all[i] = txnmarker.Request{
			Marker:  batch.Marker{ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, CoordinatorEpoch: batch.NoCoordinator, Commit: m.Committed},
			Version: m.TransactionVersion,
		}
		for _, t := range m.Topics {
			all[i].Topics = append(all[i].Topics, txnmarker.Topic{Name: t.Topic, Partitions: t.Partitions})
		}
	}
	c.Cluster.EndTransactions(all, func(failed []txnmarker.Failure) {
		codes := make(map[txnmarker.Failure]int16, len(failed))
		for _, f := range failed {
			codes[txnmarker.Failure{RequestIndex: f.RequestIndex, Topic: f.Topic, Partition: f.Partition}] = f.Code
		}
		c.Respond(written(request, func(i int, topic string, partition int32) int16 {
			return codes[txnmarker.Failure{RequestIndex: i, Topic: topic, Partition: partition}]
		}))
	})
}

// mayEndTransactions tells why the client may write no markers; nil if it may.
func (c *Call) mayEndTransactions() *protocol.Error {
	if !c.isAllowedOnCluster(authz.Alter) {
		if err := c.AuthorizeCluster(authz.ClusterAction); err != nil {
			return err
		}
	}
	if !c.Cluster.Image().AtLevelExtended() {
		return errNoTransactions
	}
	return nil
}

// written makes the answer from what became of each marker.
func written(request *kmsg.WriteTxnMarkersRequest, code func(marker int, topic string, partition int32) int16) *kmsg.WriteTxnMarkersResponse {
	r := request.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	for i, m := range request.Markers {
		out := kmsg.NewWriteTxnMarkersResponseMarker()
		out.ProducerID = m.ProducerID
		for _, t := range m.Topics {
			topic := kmsg.NewWriteTxnMarkersResponseMarkerTopic()
			topic.Topic = t.Topic
			for _, n := range t.Partitions {
				p := kmsg.NewWriteTxnMarkersResponseMarkerTopicPartition()
				p.Partition, p.ErrorCode = n, code(i, t.Topic, n)
				topic.Partitions = append(topic.Partitions, p)
			}
			out.Topics = append(out.Topics, topic)
		}
		r.Markers = append(r.Markers, out)
	}
	return r
}
