package kafkatools

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func newAPIVersionsCommand(s *script) *cobra.Command {
	s.StartupWait = 0 // Kafka's script does not wait either.
	return &cobra.Command{
		Use:     "kafka-broker-api-versions",
		Short:   "Print the API versions of each broker (compatible with kafka-broker-api-versions.sh)",
		Example: "  troupe kafka-broker-api-versions --bootstrap-server localhost:9092",
		RunE:    s.withSession(printAPIVersions),
	}
}

// printAPIVersions lists an unreachable broker without failing, as Kafka's script does. Health
// checks depend on this, because a container often cannot reach the addresses that are advertised
// to its host.
func printAPIVersions(ctx context.Context, r *session) error {
	cluster, err := r.describeCluster(ctx)
	if err != nil {
		return err
	}

	for _, b := range cluster.Brokers {
		rack := "null"
		if b.Rack != nil {
			rack = *b.Rack
		}
		r.print("%s:%d (id: %d rack: %s isFenced: false) -> ", b.Host, b.Port, b.NodeID, rack)

		request := kmsg.NewPtrApiVersionsRequest()
		request.ClientSoftwareName = "troupe"
		request.ClientSoftwareVersion = "unknown"
		response, err := request.RequestWith(ctx, r.client.Broker(int(b.NodeID)))
		if err == nil {
			err = cli.ResponseError(response.ErrorCode, nil)
		}
		if err != nil {
			r.print("ERROR: %s\n", err.Error())
			continue
		}

		var lines []string
		for _, api := range response.ApiKeys {
			lines = append(lines, formatAPIVersions(api))
		}
		fmt.Fprintf(r.out, "(\n\t%s\n)\n", strings.Join(lines, ",\n\t"))
	}
	return nil
}

func formatAPIVersions(api kmsg.ApiVersionsResponseApiKey) string {
	text := fmt.Sprintf("%s(%d): %d", kmsg.NameForKey(api.ApiKey), api.ApiKey, api.MinVersion)
	if api.MaxVersion != api.MinVersion {
		text += fmt.Sprintf(" to %d", api.MaxVersion)
	}
	if request := kmsg.RequestForKey(api.ApiKey); request != nil {
		text += fmt.Sprintf(" [usable: %d]", min(api.MaxVersion, request.MaxVersion()))
	}
	return text
}

// describeCluster returns the cluster ID, which is never nil, and the brokers.
func (sess *session) describeCluster(ctx context.Context) (*kmsg.MetadataResponse, error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // A nil list would request all topics.
	response, err := request.RequestWith(ctx, sess.client)
	if err == nil && response.ClusterID == nil {
		err = errors.New("the broker returned no cluster ID")
	}
	return response, err
}

// onlyAction accepts the name of a script's only supported action.
func onlyAction(name, alternative string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if !slices.Equal(args, []string{name}) {
			return cli.Usagef("the only supported action is %s; %s", name, alternative)
		}
		return nil
	}
}

func newClusterCommand(s *script) *cobra.Command {
	c := &cobra.Command{
		Use: "kafka-cluster cluster-id", Short: "Print the cluster ID (compatible with kafka-cluster.sh)",
		Example: "  troupe kafka-cluster cluster-id --bootstrap-server localhost:9092",
		Args:    onlyAction("cluster-id", "see also `troupe broker list` and `troupe cluster decommission`"),
		RunE: s.withSession(func(ctx context.Context, r *session) error {
			cluster, err := r.describeCluster(ctx)
			if err == nil {
				r.print("Cluster ID: %s\n", *cluster.ClusterID)
			}
			return err
		}),
	}
	c.Flags().StringVarP(&s.Servers, "broker-list", "b", "", "alias for --bootstrap-server")
	return c
}

type (
	quorumState  = kmsg.DescribeQuorumResponseTopicPartition
	replicaState = kmsg.DescribeQuorumResponseTopicPartitionReplicaState
)

func newMetadataQuorumCommand(s *script) *cobra.Command {
	var replication bool
	c := &cobra.Command{
		Use:     "kafka-metadata-quorum describe",
		Short:   "Describe the metadata quorum (compatible with kafka-metadata-quorum.sh)",
		Example: "  troupe kafka-metadata-quorum --bootstrap-server localhost:9092 describe --status",
		Args:    onlyAction("describe", "Troupe selects its metadata voters automatically"),
		RunE: s.withSession(func(ctx context.Context, r *session) error {
			quorum, leader, err := r.describeQuorum(ctx)
			if err != nil {
				return err
			}
			if replication {
				return printQuorumReplication(r, quorum, leader)
			}
			return printQuorumStatus(ctx, r, quorum, leader)
		}),
	}

	c.Flags().Bool("status", false, "print a summary of the quorum")
	c.Flags().BoolVar(&replication, "replication", false, "print the progress of each replica")
	requireOneAction(c, "status", "replication")
	return c
}

// describeQuorum returns the state of the metadata quorum and its leader. It fails without a
// leader.
func (sess *session) describeQuorum(ctx context.Context) (quorum quorumState, leader replicaState, err error) {
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}},
	}
	response, err := request.RequestWith(ctx, sess.client.SeedBrokers()[0])
	if err != nil {
		return quorum, leader, err
	}

	if len(response.Topics) > 0 && len(response.Topics[0].Partitions) > 0 {
		quorum = response.Topics[0].Partitions[0]
	}
	err = errors.Join(cli.ResponseError(response.ErrorCode, response.ErrorMessage),
		cli.ResponseError(quorum.ErrorCode, quorum.ErrorMessage))
	if err != nil {
		return quorum, leader, err
	}

	for _, voter := range quorum.CurrentVoters {
		if voter.ReplicaID == quorum.LeaderID {
			return quorum, voter, nil
		}
	}
	return quorum, leader, errors.New("the metadata quorum has no leader")
}

func printQuorumStatus(ctx context.Context, r *session, quorum quorumState, leader replicaState) error {
	cluster, err := r.describeCluster(ctx)
	if err != nil {
		return err
	}

	slowest := leader
	for _, voter := range quorum.CurrentVoters {
		if voter.LogEndOffset < slowest.LogEndOffset {
			slowest = voter
		}
	}
	lagMS := leader.LastCaughtUpTimestamp - slowest.LastCaughtUpTimestamp
	if slowest.LastCaughtUpTimestamp < 0 {
		lagMS = -1
	}

	row := func(name string, value any) { r.print("%-24s%v\n", name+":", value) }
	row("ClusterId", *cluster.ClusterID)
	row("LeaderId", quorum.LeaderID)
	row("LeaderEpoch", quorum.LeaderEpoch)
	row("HighWatermark", quorum.HighWatermark)
	row("MaxFollowerLag", leader.LogEndOffset-slowest.LogEndOffset)
	row("MaxFollowerLagTimeMs", lagMS)
	row("CurrentVoters", formatReplicas(quorum.CurrentVoters))
	row("CurrentObservers", formatReplicas(quorum.Observers))
	return nil
}

func formatReplicas(all []replicaState) string {
	var items []string
	for _, replica := range all {
		items = append(items, fmt.Sprintf(`{"id": %d, "directoryId": %q}`, replica.ReplicaID, directoryID(replica)))
	}
	return "[" + strings.Join(items, ", ") + "]"
}

func directoryID(replica replicaState) string {
	return base64.RawURLEncoding.EncodeToString(replica.ReplicaDirectoryID[:])
}

func printQuorumReplication(r *session, quorum quorumState, leader replicaState) error {
	table := tabwriter.NewWriter(r.out, 0, 0, 1, ' ', 0)
	printRow(table,
		"NodeId", "DirectoryId", "LogEndOffset", "Lag", "LastFetchTimestamp", "LastCaughtUpTimestamp", "Status")

	row := func(s replicaState, status string) {
		printRow(table, s.ReplicaID, directoryID(s), s.LogEndOffset, leader.LogEndOffset-s.LogEndOffset,
			s.LastFetchTimestamp, s.LastCaughtUpTimestamp, status)
	}

	row(leader, "Leader")
	for _, voter := range quorum.CurrentVoters {
		if voter.ReplicaID != leader.ReplicaID {
			row(voter, "Follower")
		}
	}
	for _, observer := range quorum.Observers {
		row(observer, "Observer")
	}
	return table.Flush()
}
