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
//	2  transaction version (KIP-1228)

// writeTxnMarkers writes transaction markers to partitions that this node leads, so that operators
// can abort hanging transactions (KIP-664). Coordinators use an internal RPC instead. The request's
// coordinator epoch is ignored: operators are not coordinators, and cannot look up the latest epoch
// for __consumer_offsets.
func writeTxnMarkers(c *Call) {
	request := c.Body.(*kmsg.WriteTxnMarkersRequest)
	if err := c.authorizeWriteTxnMarkers(); err != nil {
		c.Respond(buildWriteTxnMarkersResponse(request, func(int, string, int32) int16 { return err.Kafka.Code }))
		return
	}

	all := make([]txnmarker.Request, len(request.Markers))
	for i, m := range request.Markers {
		all[i] = txnmarker.Request{
			Marker: batch.Marker{
				ProducerID:       m.ProducerID,
				ProducerEpoch:    m.ProducerEpoch,
				CoordinatorEpoch: batch.NoCoordinator,
				Commit:           m.Committed,
			},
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
		c.Respond(buildWriteTxnMarkersResponse(request, func(i int, topic string, partition int32) int16 {
			return codes[txnmarker.Failure{RequestIndex: i, Topic: topic, Partition: partition}]
		}))
	})
}

// authorizeWriteTxnMarkers requires Alter or ClusterAction on the cluster.
func (c *Call) authorizeWriteTxnMarkers() *protocol.Error {
	if c.authorizeByCluster(authz.Alter) {
		return nil
	}
	return c.AuthorizeCluster(authz.ClusterAction)
}

// buildWriteTxnMarkersResponse builds the response, calling code for the result of each marker and
// partition.
func buildWriteTxnMarkersResponse(
	request *kmsg.WriteTxnMarkersRequest, code func(marker int, topic string, partition int32) int16,
) *kmsg.WriteTxnMarkersResponse {
	r := request.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	for i, m := range request.Markers {
		out := kmsg.NewWriteTxnMarkersResponseMarker()
		out.ProducerID = m.ProducerID
		for _, t := range m.Topics {
			topic := kmsg.NewWriteTxnMarkersResponseMarkerTopic()
			topic.Topic = t.Topic
			for _, n := range t.Partitions {
				p := kmsg.NewWriteTxnMarkersResponseMarkerTopicPartition()
				p.Partition = n
				p.ErrorCode = code(i, t.Topic, n)
				topic.Partitions = append(topic.Partitions, p)
			}
			out.Topics = append(out.Topics, topic)
		}
		r.Markers = append(r.Markers, out)
	}
	return r
}
