package handler

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	4  bytes of the file system (KIP-827)

// logDirsTimeoutMS bounds the look at what is on this node's disk.
const logDirsTimeoutMS = 5_000

// describeLogDirs tells what this node keeps of the partitions asked for, or of all. A node has one
// directory.
func describeLogDirs(c *Call) {
	request := c.Body.(*kmsg.DescribeLogDirsRequest)
	c.Go(func() {
		r := request.ResponseKind().(*kmsg.DescribeLogDirsResponse)
		if err := c.ClusterWide(authz.Describe); err != nil {
			r.ErrorCode = err.Kafka.Code
			c.Answer(r)
			return
		}
		ctx, cancel := c.timeout(logDirsTimeoutMS)
		defer cancel()
		disk := c.Cluster.Disk(ctx)
		dir := kmsg.NewDescribeLogDirsResponseDir()
		dir.Dir, dir.TotalBytes, dir.UsableBytes = disk.Dir, disk.Total, disk.Free
		dir.Topics = keptHere(c.Cluster, request)
		r.Dirs = append(r.Dirs, dir)
		c.Answer(r)
	})
}

// keptHere are the sizes of this node's replicas among those asked for, in order of topic and
// partition. To ask for a few costs the same however many there are.
func keptHere(c Cluster, request *kmsg.DescribeLogDirsRequest) (all []kmsg.DescribeLogDirsResponseDirTopic) {
	topics, asked := askedOfDirs(c.Image(), request)
	for _, t := range topics {
		out := kmsg.NewDescribeLogDirsResponseDirTopic()
		out.Topic = t.Name
		for _, p := range t.Partitions {
			if request.Topics != nil && !asked[t][p.Index] {
				continue
			}
			if ref := c.Replica(p.RaftGroup); ref != nil {
				one := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
				one.Partition, one.Size = p.Index, ref.Bytes() // no moves between directories could lag
				out.Partitions = append(out.Partitions, one)
			}
		}
		if len(out.Partitions) > 0 {
			all = append(all, out)
		}
	}
	return all
}

// askedOfDirs are the topics that a request names, in order, and the partitions of each; all topics
// for null.
func askedOfDirs(image *metadata.Image, request *kmsg.DescribeLogDirsRequest) ([]*metadata.Topic, map[*metadata.Topic]map[int32]bool) {
	if request.Topics == nil {
		return allTopics(image), nil
	}
	asked := make(map[*metadata.Topic]map[int32]bool)
	for _, want := range request.Topics {
		t, err := topicNamed(image, want.Topic)
		if err != nil {
			continue
		}
		if asked[t] == nil {
			asked[t] = make(map[int32]bool)
		}
		for _, p := range want.Partitions {
			asked[t][p] = true
		}
	}
	return slices.SortedFunc(maps.Keys(asked), func(a, b *metadata.Topic) int { return strings.Compare(a.Name, b.Name) }), asked
}

// alterReplicaLogDirs moves replicas between the directories of a node. A node has one: replicas
// are there already, or the directory is not one of its own.
func alterReplicaLogDirs(c *Call) {
	request := c.Body.(*kmsg.AlterReplicaLogDirsRequest)
	c.Go(func() {
		r := request.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
		ctx, cancel := c.timeout(logDirsTimeoutMS)
		defer cancel()
		own, denied := "", c.ClusterWide(authz.Alter)
		if denied == nil { // a look at the disk makes it work
			own = c.Cluster.Disk(ctx).Dir
		}
		image := c.Cluster.Image()
		for _, d := range request.Dirs {
			for _, t := range d.Topics {
				out := kmsg.NewAlterReplicaLogDirsResponseTopic()
				out.Topic = t.Topic
				for _, n := range t.Partitions {
					p := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
					p.Partition = n
					at, unknown := partitionNamed(image, t.Topic, n)
					switch {
					case denied != nil:
						p.ErrorCode = denied.Kafka.Code
					case d.Dir != own:
						p.ErrorCode = kerr.LogDirNotFound.Code
					case unknown != nil:
						p.ErrorCode = kerr.UnknownTopicOrPartition.Code
					case c.Cluster.Replica(at.RaftGroup) == nil:
						p.ErrorCode = kerr.ReplicaNotAvailable.Code
					}
					out.Partitions = append(out.Partitions, p)
				}
				r.Topics = append(r.Topics, out)
			}
		}
		c.Answer(r)
	})
}
