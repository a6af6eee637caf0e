package adminclient

import (
	"context"
	"encoding/json"
	"fmt"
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
) (report clusterinfo.LoginReport, err error) {
	encoded, _ := json.Marshal(query) // Strings always encode.
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(clusterinfo.LoginTag, encoded)

	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return report, err
	}
	if tag, found := clusterinfo.FindLoginTag(&response.UnknownTags); found {
		err = json.Unmarshal(tag, &report)
		return report, err
	}
	return report, kerr.ErrorForCode(response.ErrorCode)
}

// PlainUsers describes where the nodes' configurations define users, whose passwords no request can
// change or delete.
type PlainUsers struct {
	origins map[string][]string // by user
	// Unchecked has an error for each listed broker that did not respond.
	Unchecked []error
}

// plainUsersTimeout leaves time for the change of the users if a broker hangs.
const plainUsersTimeout = 5 * time.Second

// FindPlainUsers queries every available broker for the users, because each has its own files. Call
// it before their credentials change, which can prevent the client from opening connections.
func (cl Client) FindPlainUsers(ctx context.Context, users ...string) (found PlainUsers, err error) {
	metadata, err := cl.BrokerMetadata(ctx)
	if err != nil {
		return found, err
	}

	ctx, cancel := context.WithTimeout(ctx, plainUsersTimeout)
	defer cancel()

	ids := metadata.Brokers.NodeIDs()
	reports, errs := make([]clusterinfo.LoginReport, len(ids)), make([]error, len(ids))
	var queries panics.Group
	for i, id := range ids {
		queries.Go(func() {
			reports[i], errs[i] = QueryLogins(ctx, cl.Raw.Broker(int(id)), clusterinfo.LoginQuery{Users: users})
		})
	}
	queries.Wait()

	found.origins = make(map[string][]string)
	for i, id := range ids {
		if errs[i] != nil {
			found.Unchecked = append(found.Unchecked,
				fmt.Errorf("cannot check whether node %d also has a PLAIN password for the user: %w", id, errs[i]))
		}
		for user, origins := range reports[i].PlainOrigins {
			found.origins[user] = append(found.origins[user],
				fmt.Sprintf("%s on node %d", strings.Join(origins, " and "), id))
		}
	}
	return found, nil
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
