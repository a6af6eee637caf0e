package handler

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	4  total and usable file system bytes (KIP-827)
//	5  whether the directory is cordoned (KIP-1066)

// describeLogDirs handles DescribeLogDirs. It returns the usage of the node's single data directory
// and the sizes of the requested replicas, or of all local replicas.
func describeLogDirs(c *Call) {
	request := c.Body.(*kmsg.DescribeLogDirsRequest)
	c.Go(func() {
		r := request.ResponseKind().(*kmsg.DescribeLogDirsResponse)
		if err := c.AuthorizeCluster(authz.Describe); err != nil {
			r.ErrorCode = err.Kafka.Code
			c.Respond(r)
			return
		}

		disk := c.Cluster.Disk()

		dir := kmsg.NewDescribeLogDirsResponseDir()
		dir.Dir = disk.Dir
		dir.TotalBytes = disk.Total
		dir.UsableBytes = disk.Free
		dir.IsCordoned = c.Cluster.Image().IsCordoned(c.Cluster.Self())
		dir.Topics = localReplicaSizes(c.Cluster, request)
		if _, ok := clusterinfo.FindDiagnosisTag(&request.UnknownTags); ok {
			var low byte
			if disk.Low {
				low = 1
			}
			dir.UnknownTags.Set(clusterinfo.DiagnosisTag, []byte{low})
		}

		r.Dirs = append(r.Dirs, dir)
		c.Respond(r)
	})
}

// localReplicaSizes returns the sizes of the requested local replicas, sorted by topic and
// partition. It visits only the requested topics.
func localReplicaSizes(c Cluster, request *kmsg.DescribeLogDirsRequest) (all []kmsg.DescribeLogDirsResponseDirTopic) {
	topics, requested := requestedLogDirPartitions(c.Image(), request)
	for _, t := range topics {
		out := kmsg.NewDescribeLogDirsResponseDirTopic()
		out.Topic = t.Name
		for _, p := range t.Partitions {
			if request.Topics != nil && !requested[t][p.Index] {
				continue
			}
			if ref := c.Replica(p.RaftGroup); ref != nil {
				partition := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
				// OffsetLag stays 0: replicas never move between directories.
				partition.Partition = p.Index
				partition.Size = ref.Bytes()
				out.Partitions = append(out.Partitions, partition)
			}
		}

		if len(out.Partitions) > 0 {
			all = append(all, out)
		}
	}
	return all
}

// requestedLogDirPartitions returns the requested topics that exist, sorted by name, and their
// requested partitions. If Topics is nil, it returns all topics and a nil map.
func requestedLogDirPartitions(
	image *metadata.Image, request *kmsg.DescribeLogDirsRequest,
) ([]*metadata.Topic, map[*metadata.Topic]map[int32]bool) {
	if request.Topics == nil {
		return allTopics(image), nil
	}

	requested := make(map[*metadata.Topic]map[int32]bool)
	for _, want := range request.Topics {
		t, err := topicByName(image, want.Topic)
		if err != nil {
			continue
		}
		if requested[t] == nil {
			requested[t] = make(map[int32]bool)
		}
		for _, p := range want.Partitions {
			requested[t][p] = true
		}
	}

	byName := func(a, b *metadata.Topic) int { return strings.Compare(a.Name, b.Name) }
	return slices.SortedFunc(maps.Keys(requested), byName), requested
}

// alterReplicaLogDirs handles AlterReplicaLogDirs. A node has one data directory, so a move to that
// directory is a no-op and any other target fails with LOG_DIR_NOT_FOUND.
func alterReplicaLogDirs(c *Call) {
	request := c.Body.(*kmsg.AlterReplicaLogDirsRequest)
	c.Go(func() {
		r := request.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)

		var dataDir string
		denied := c.AuthorizeCluster(authz.Alter)
		if denied == nil { // Unauthorized clients must not trigger disk I/O.
			dataDir = c.Cluster.Disk().Dir
		}

		image := c.Cluster.Image()
		for _, d := range request.Dirs {
			for _, t := range d.Topics {
				out := kmsg.NewAlterReplicaLogDirsResponseTopic()
				out.Topic = t.Topic
				for _, n := range t.Partitions {
					p := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
					p.Partition = n

					partition, unknown := partitionByName(image, t.Topic, n)
					switch {
					case denied != nil:
						p.ErrorCode = denied.Kafka.Code
					case d.Dir != dataDir:
						p.ErrorCode = kerr.LogDirNotFound.Code
					case unknown != nil:
						p.ErrorCode = kerr.UnknownTopicOrPartition.Code
					case c.Cluster.Replica(partition.RaftGroup) == nil:
						p.ErrorCode = kerr.ReplicaNotAvailable.Code
					}
					out.Partitions = append(out.Partitions, p)
				}
				r.Topics = append(r.Topics, out)
			}
		}

		c.Respond(r)
	})
}
