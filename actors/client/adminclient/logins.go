package adminclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/storage/panics"
)

// QueryLogins returns one broker's report, which is empty if the broker provides none, like Kafka.
func QueryLogins(
	ctx context.Context, broker kmsg.Requestor, query clusterinfo.LoginQuery,
) (clusterinfo.LoginReport, error) {
	response, err := requestLogins(ctx, broker, query)
	return response.LoginReport, err
}

// loginResponse is one broker's response to a login query.
type loginResponse struct {
	clusterinfo.LoginReport
	hasReport bool
	nodes     []int32 // includes the offline nodes
}

func requestLogins(
	ctx context.Context, broker kmsg.Requestor, query clusterinfo.LoginQuery,
) (result loginResponse, err error) {
	encoded, _ := json.Marshal(query) // Strings always encode.
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeFencedBrokers = true
	request.UnknownTags.Set(clusterinfo.LoginTag, encoded)

	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return result, err
	}
	for _, b := range response.Brokers {
		result.nodes = append(result.nodes, b.NodeID)
	}

	if tag, found := clusterinfo.FindLoginTag(&response.UnknownTags); found {
		err = json.Unmarshal(tag, &result.LoginReport)
		result.hasReport = err == nil
		return result, err
	}
	return result, kerr.ErrorForCode(response.ErrorCode)
}

// PlainUsers describes where the nodes' configurations define users, whose passwords no request can
// change or delete.
type PlainUsers struct {
	origins    map[string][]string // by user
	hasSources bool                // a checked node has a users file or JAAS users
	// Unchecked lists the nodes that provided no report, in ascending order.
	Unchecked []int32
}

// plainUsersTimeout leaves time for the change of the users if a broker hangs.
const plainUsersTimeout = 5 * time.Second

// FindPlainUsers queries every broker for the users, because each has its own files. Call it
// before their credentials change, which can prevent the client from opening connections.
func (cl Client) FindPlainUsers(ctx context.Context, users ...string) (found PlainUsers, err error) {
	// The cached list of a console session can lack a node that has since started.
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // nil requests all topics
	metadata, err := request.RequestWith(ctx, cl.Raw)
	if err != nil {
		return found, err
	}

	ctx, cancel := context.WithTimeout(ctx, plainUsersTimeout)
	defer cancel()

	var ids []int32
	for _, b := range metadata.Brokers {
		ids = append(ids, b.NodeID)
	}
	slices.Sort(ids)

	responses := make([]loginResponse, len(ids))
	var queries panics.Group
	for i, id := range ids {
		queries.Go(func() {
			// A failure leaves the node without a report.
			responses[i], _ = requestLogins(ctx, cl.Raw.Broker(int(id)), clusterinfo.LoginQuery{Users: users})
		})
	}
	queries.Wait()

	found.origins = make(map[string][]string)
	all, checked := slices.Clone(ids), make(map[int32]bool)
	for i, response := range responses {
		all = append(all, response.nodes...)
		checked[ids[i]] = response.hasReport
		found.hasSources = found.hasSources || response.HasPlainSources
		for user, origins := range response.PlainOrigins {
			found.origins[user] = append(found.origins[user],
				fmt.Sprintf("%s on node %d", strings.Join(origins, " and "), ids[i]))
		}
	}

	slices.Sort(all)
	found.Unchecked = slices.DeleteFunc(slices.Compact(all), func(id int32) bool { return checked[id] })
	return found, nil
}

// DescribeUnchecked returns a message about the nodes in PlainUsers.Unchecked.
func DescribeUnchecked(nodes []int32) string {
	var names []string
	for _, id := range nodes {
		names = append(names, fmt.Sprintf("node %d", id))
	}
	return "cannot check for a PLAIN password on " + strings.Join(names, ", ") +
		" (no response, or an older or different broker): remove the user from any users file or JAAS entry there"
}

// CheckComplete returns an error that names the unchecked nodes if they probably have PLAIN users,
// because a checked node does. Otherwise, the caller should only note these nodes.
func (p PlainUsers) CheckComplete() error {
	if len(p.Unchecked) == 0 || !p.hasSources {
		return nil
	}
	return errors.New(DescribeUnchecked(p.Unchecked))
}

// CheckRevoked returns an error that names the files if the user can log in regardless of its SCRAM
// credentials.
func (p PlainUsers) CheckRevoked(user string) error {
	if len(p.origins[user]) == 0 {
		return nil
	}
	return fmt.Errorf("user %q can still log in with its PLAIN password: remove it from %s",
		user, strings.Join(p.origins[user], ", "))
}
